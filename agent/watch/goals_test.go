package watch

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestGoalMayBeLost(t *testing.T) {
	goal := Watched[fleet.Goal]{Present: true, index: 50, Record: fleet.Goal{FleetID: "f", Epoch: 4}}
	for name, tc := range map[string]struct {
		index, committed uint64
		want             bool
	}{
		"not committed yet":                 {40, 3, false},
		"committed in one transaction":      {50, 4, false},
		"committed later":                   {51, 5, false},
		"committed at a lower index":        {49, 4, true},
		"another plan has the goal's index": {50, 5, true},
	} {
		o := GoalUpdate{Goal: goal, Control: Watched[fleet.Control]{Present: true, index: tc.index, Record: fleet.Control{FleetID: "f", Committed: tc.committed}}}
		if got := o.goalMayBeLost(); got != tc.want {
			t.Errorf("%s: %v, want %v", name, got, tc.want)
		}
	}
}
