package removal_test

import (
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation/removal"
)

func TestRemovalOfACluster(t *testing.T) {
	p := removal.RemoveGroup(assesstest.HealthyCluster(3, 3, 1), assesstest.Group)
	if len(p.Instances) != 6 || len(p.Refused) > 0 || len(p.Warnings) > 0 {
		t.Errorf("%+v", p)
	}
}
