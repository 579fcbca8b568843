package specdiff

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestEmptySpecRemovesNothing covers a group that has never served, which any other spec could drop.
func TestEmptySpecRemovesNothing(t *testing.T) {
	empty := fleet.Spec{Fleet: fleet.FleetSpec{Name: "shop"}}
	if p := Compare(empty, fleet.State{}, nil); len(p.Refused) > 0 {
		t.Errorf("a new fleet is refused: %v", p.Refused)
	}
	stored := fleet.Spec{Fleet: empty.Fleet, Groups: []fleet.GroupSpec{{Name: "main", Nodes: []string{"n1"}}}}.WithDefaults()
	if p := Compare(empty, fleet.State{Spec: &fleet.SpecRecord{Spec: stored}}, nil); len(p.Drop) > 0 || len(p.Refused) != 1 {
		t.Errorf("it drops %v, and refuses %v", p.Drop, p.Refused)
	}
}
