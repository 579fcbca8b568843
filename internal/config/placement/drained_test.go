package placement

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestADrainedMachineIsUnfit(t *testing.T) {
	w := site("a1 b1")
	w.Goals = map[string]fleet.Goal{"b1": {Drained: &fleet.Drain{}}}
	m, g := newNodePool(w), spec(t, by(1)).WithDefaults().Groups[0]
	if a, b := m.whyIneligible("a1", g, true), m.whyIneligible("b1", g, true); a != "" || b != "is drained" {
		t.Errorf("a1 %q, b1 %q", a, b)
	}
}
