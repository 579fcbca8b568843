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
		"not begun":    {edit: func(op *fleet.Operation) { op.Phase = fleet.OperationPending }},
		"paused":       {edit: func(op *fleet.Operation) { op.Paused = "by an operator" }},
		"waiting":      {edit: func(op *fleet.Operation) { op.Waits = "waiting for n3" }},
		"other group":  {edit: func(op *fleet.Operation) { op.Groups = []string{"other"} }},
		"another kind": {edit: func(op *fleet.Operation) { op.Kind = fleet.OperationSettings }},
	} {
		f := operationtest.New(t, fleet.Sentinel, 3)
		op := asked(f, fleet.OperationAdopt)
		op.Phase = fleet.OperationRunning
		tc.edit(&op)
		f.W.Operations[op.ID] = op
		if got := removal.RemoveGroup(f.W, assesstest.Group).Refused; !slices.Equal(got, tc.refused) {
			t.Errorf("%s: refused with %q, want %q", name, got, tc.refused)
		}
	}
}
