package plan_test

import (
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestSynchronousGeneration(t *testing.T) {
	t.Parallel()
	state := assesstest.Healthy(fleet.Sentinel, 3)
	on := fleet.GroupSpec{Durability: fleet.Synchronous, MaxLag: fleet.DefaultMaxLag}.WithDurability()
	for _, step := range []struct {
		name     string
		settings fleet.Settings
		applied  int
		want     int
	}{
		{"one server has the directives", fleet.Settings{Change: 1, Config: on, Rolling: &fleet.Rolling{Given: []string{"n2"}}}, 0, 0},
		{"all goals have them", fleet.Settings{Change: 1, Config: on}, 0, 0},
		{"the master has applied them", fleet.Settings{Change: 1, Config: on}, 1, 2},
		{"another change", fleet.Settings{Change: 2, Config: on}, 1, 2},
		{"lowered by a rollout that reaches no server", fleet.Settings{Change: 3, Rolling: &fleet.Rolling{}}, 2, 0},
		{"turned on again", fleet.Settings{Change: 4, Config: on}, 4, 5},
		{"lowered", fleet.Settings{Change: 5}, 4, 0},
	} {
		assesstest.EditGroup(state, func(g *fleet.Group) { g.Settings = &step.settings })
		assesstest.Redis(state, "n1").Redis.Settings = step.applied
		state = carryOut(state, plan.Next(state, counter()))
		checkGeneration(t, step.name, state, step.want)
		if p := plan.Next(state, counter()); !p.Empty() {
			t.Errorf("%s: the goals keep changing: %+v", step.name, p.Goals)
		}
	}
}

func TestSynchronousBeginsOnceFormed(t *testing.T) {
	t.Parallel()
	state := assesstest.Fresh(fleet.Sentinel, 3)
	state.Spec.Spec.Groups[0].Durability = fleet.Synchronous
	state = carryOut(state, plan.Next(state, counter()))
	checkGeneration(t, "forming", state, 0)
	assesstest.EditGroup(state, func(g *fleet.Group) { g.Phase = fleet.PhaseServing })
	checkGeneration(t, "serving", carryOut(state, plan.Next(state, counter())), 1)
}

func checkGeneration(t *testing.T, when string, state fleet.State, want int) {
	t.Helper()
	for _, node := range []string{"n1", "n2", "n3"} {
		for _, kind := range []fleet.Kind{fleet.KindRedis, fleet.KindSentinel} {
			if g := state.InstanceGoal(node, assesstest.Group, kind); g == nil || g.Synchronous != want {
				t.Errorf("%s: want generation %d on %s, got %+v", when, want, node, g)
			}
		}
	}
}
