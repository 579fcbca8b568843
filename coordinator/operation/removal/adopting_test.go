package removal_test

import (
	"slices"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/coordinator/operation/removal"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestRemovalDuringAdoption checks that only an adoption that is working on the group blocks its removal.
func TestRemovalDuringAdoption(t *testing.T) {
	for name, tc := range map[string]struct {
		edit    func(*fleet.Operation)
		refused []string
	}{
		"running":      {func(*fleet.Operation) {}, []string{"operation r0 is adopting it"}},
		"not begun":    {edit: func(r *fleet.Operation) { r.Phase = fleet.OperationPending }},
		"paused":       {edit: func(r *fleet.Operation) { r.Paused = "by an operator" }},
		"waiting":      {edit: func(r *fleet.Operation) { r.Waits = "waiting for n3" }},
		"other group":  {edit: func(r *fleet.Operation) { r.Groups = []string{"other"} }},
		"another kind": {edit: func(r *fleet.Operation) { r.Kind = fleet.OperationSettings }},
	} {
		to := operationtest.New(t, fleet.Sentinel, 3)
		r := asked(to, fleet.OperationAdopt)
		r.Phase = fleet.OperationRunning
		tc.edit(&r)
		to.W.Requests[r.ID] = r
		if got := removal.RemoveGroup(to.W, assesstest.Group).Refused; !slices.Equal(got, tc.refused) {
			t.Errorf("%s: refused with %q, want %q", name, got, tc.refused)
		}
	}
}
