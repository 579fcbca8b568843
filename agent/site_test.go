package agent

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestAGoalThatLosesTheSite checks that a goal from a coordinator without site support is refused,
// unless the group is recreated or the node leaves it.
func TestAGoalThatLosesTheSite(t *testing.T) {
	of := func(id string, assigned fleet.InstanceState, s *fleet.SiteGoal) fleet.Goal {
		return fleet.Goal{Instances: []fleet.InstanceGoal{{ID: "redis-main-6379", GroupID: id, Assigned: assigned, Site: s}}}
	}
	was := of("a", fleet.Running, fleet.SiteSpec{Standby: true}.Begins())
	a := &agent{goal: &was}
	if !a.losesSite(of("a", fleet.Running, nil)) {
		t.Error("a standby would become a group like any other")
	}
	for _, next := range []fleet.Goal{was, of("b", fleet.Running, nil), of("a", fleet.Held, nil)} {
		if a.losesSite(next) {
			t.Errorf("%+v is refused", next)
		}
	}
}
