package operation_test

import (
	"testing"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestTLSHoldsUpNoOtherKind checks that a TLS change does not block a replacement, because it may
// be waiting for the replaced node.
func TestTLSHoldsUpNoOtherKind(t *testing.T) {
	for kind, waits := range map[fleet.RequestKind]bool{fleet.RequestReplace: false, fleet.RequestTLS: true} {
		next := func(w fleet.World, r fleet.Request, _ operation.Options) (operation.Step, bool) {
			if r.ID == "a" {
				return operation.Step{}, false
			}
			return operation.Advance(w, r, fleet.RequestBegun, "")
		}
		begun := []fleet.RequestPhase{fleet.RequestBegun}
		all := operation.Kinds{{Name: fleet.RequestTLS, Phases: begun, Next: next, Words: func(fleet.Request) string { return "" }}, {Name: fleet.RequestReplace, Next: next}}
		s, _ := all.Next(fleet.World{Spec: &fleet.SpecRecord{}, Requests: map[string]fleet.Request{
			"a": {ID: "a", Kind: fleet.RequestTLS, Phase: fleet.RequestBegun, Groups: []string{"main"}},
			"b": {ID: "b", Kind: kind, Phase: fleet.RequestMade, Groups: []string{"main"}},
		}}, operation.Options{})
		if got := s.Requests[0].Waits; (got != "") != waits {
			t.Errorf("%s: %q", kind, got)
		}
	}
}
