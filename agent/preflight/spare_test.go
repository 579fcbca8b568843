package preflight

import (
	"fmt"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestCheckAsSpare checks that a spare reports only finished results, repeats its checks, and forgets them afterwards.
func TestCheckAsSpare(t *testing.T) {
	r, goal := newGateRig(t), fleet.Goal{SpareChecks: []fleet.SpareCheck{{Node: "n3"}}}
	expect := func(when string, goal fleet.Goal, want string) {
		t.Helper()
		if got := fmt.Sprint(r.gate.CheckAsSpare(t.Context(), goal)); got != want {
			t.Errorf("%s: got %s, want %s", when, got, want)
		}
	}
	expect("at first", goal, "map[]")
	r.end("ports")
	expect("after a failure", goal, "map[n3:ports: found (do)]")
	r.now = r.now.Add(spareCheckInterval)
	expect("during the second run", goal, "map[n3:ports: found (do)]")
	r.end()
	expect("after the fix", goal, "map[n3:]")
	expect("after the node's return", fleet.Goal{}, "map[]")
	expect("after its next failure", goal, "map[]")
	r.end()
}
