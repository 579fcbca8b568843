package operation_test

import (
	"testing"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestTLSHoldsUpNoOtherKind checks that a TLS change does not block a replacement, because it may
// be waiting for the replaced node.
func TestTLSHoldsUpNoOtherKind(t *testing.T) {
	for kind, waits := range map[fleet.OperationKind]bool{fleet.OperationReplace: false, fleet.OperationTLS: true} {
		next := func(state fleet.State, op fleet.Operation, _ operation.Options) (operation.Step, bool) {
			if op.ID == "a" {
				return operation.Step{}, false
			}
			return operation.Advance(state, op, fleet.OperationRunning, "")
		}
		begun := []fleet.OperationPhase{fleet.OperationRunning}
		all := operation.Kinds{{Name: fleet.OperationTLS, Phases: begun, Next: next, Describe: func(fleet.Operation) string { return "" }}, {Name: fleet.OperationReplace, Next: next}}
		s, _ := all.Next(fleet.State{Spec: &fleet.SpecRecord{}, Operations: map[string]fleet.Operation{
			"a": {ID: "a", Kind: fleet.OperationTLS, Phase: fleet.OperationRunning, Groups: []string{"main"}},
			"b": {ID: "b", Kind: kind, Phase: fleet.OperationPending, Groups: []string{"main"}},
		}}, operation.Options{})
		if got := s.Operations[0].Waits; (got != "") != waits {
			t.Errorf("%s: %q", kind, got)
		}
	}
}
