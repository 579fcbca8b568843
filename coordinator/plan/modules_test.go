package plan

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestServersAwaitANewModule checks that the servers without a new module are ineligible while one with it can be
// master, since they could not run its commands.
func TestServersAwaitANewModule(t *testing.T) {
	t.Parallel()
	type steps = []rollingStep
	n2Done := restartedWithChange("n2")
	n2Barred := func(g rollingGroup) { g.server("n2").ReplicaPriority = 0 }
	n2Unknown := func(g rollingGroup) { delete(g.Goals, "n2") }
	n3Awaits := func(g rollingGroup) { g.goal("n3").AwaitsModules = rollingChange }
	for name, tc := range map[string]struct {
		steps      steps
		ineligible string
	}{
		"no server has it":                {nil, ""},
		"a replica is about to load it":   {steps{toldToRestart("n2")}, ""},
		"a replica has it":                {steps{n2Done}, "n1 n3"},
		"the master has it":               {steps{restartedWithChange("n1")}, "n2 n3"},
		"that replica is ineligible":      {steps{n2Done, n2Barred}, ""},
		"that replica has stopped":        {steps{n2Done, n3Awaits, serverStopped("n2")}, ""},
		"that replica's agent is offline": {steps{n2Done, n3Awaits, agentOffline("n2")}, ""},
		"that replica has no goal":        {steps{n2Done, n3Awaits, n2Unknown}, ""},
		"the next is about to load it":    {steps{n2Done, n3Awaits, toldToRestart("n3")}, "n1 n3"},
	} {
		g := newRollingGroup(append(steps{addsModule}, tc.steps...)...)
		got := g.nodesWhere(func(_ string, next fleet.InstanceGoal) bool { return next.AwaitsModules == rollingChange })
		if got != tc.ineligible {
			t.Errorf("%s: %q await the module, want %q", name, got, tc.ineligible)
		}
	}
}
