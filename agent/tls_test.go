package agent

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestAGoalFromBeforeTheWayBack(t *testing.T) {
	of := func(id string, stage fleet.TLSStage, step int) fleet.Goal {
		return fleet.Goal{Instances: []fleet.InstanceGoal{{ID: "redis-main-6379", GroupID: id, Assigned: fleet.Running, TLS: fleet.TLSMode{Stage: stage, Step: step}}}}
	}
	was := of("a", fleet.TLSBoth, 8)
	a := &agent{goal: &was}
	if !a.skipsTLS(of("a", fleet.TLSOn, 5)) {
		t.Error("the agent would speak TLS to a port that speaks clear")
	}
	for _, next := range []fleet.Goal{was, of("b", fleet.TLSOn, 1), of("a", fleet.TLSReady, 7), of("a", fleet.TLSOn, 11)} {
		if a.skipsTLS(next) {
			t.Errorf("%+v is refused", next)
		}
	}
}
