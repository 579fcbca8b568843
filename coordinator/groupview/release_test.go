package groupview

import (
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestAGroupOperatorCanRelease(t *testing.T) {
	asked := fleet.Operation{Kind: fleet.OperationFailover, Groups: []string{assesstest.Group}, Release: true, To: "n2"}
	op, err := requestOf(assesstest.Healthy(fleet.Sentinel, 3), fleet.Inbox{Group: assesstest.Group}, fleet.Submission{Request: &asked}, "1")
	if err != nil || !op.Release || op.To != "" {
		t.Errorf("got %+v, %v", op, err)
	}
}
