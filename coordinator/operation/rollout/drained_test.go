package rollout_test

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func (f *fixture) drain(node string) {
	goal := f.W.Goals[node]
	goal.Drained = &fleet.Drain{}
	f.W.Goals[node] = goal
}

// TestNoTurnAlongsideADrainedNode checks that no server or sentinel restarts while a node is drained.
func TestNoTurnAlongsideADrainedNode(t *testing.T) {
	f := newFixture(t)
	f.drain("n3")
	f.halts(f.ask(threads("2"), nil), "timed out after 1m: n3 is drained (redfleet undrain n3)")
	f.started()

	up := newEngineFixture(t)
	id := up.upgrade(redis("8.0"))
	for range 400 {
		if up.pass(); len(up.sentinels) > 0 {
			up.drain("n3")
		}
		if up.W.Operations[id].Halted {
			break
		}
	}
	if message := up.W.Operations[id].Waits; len(up.sentinels) != 1 || !strings.Contains(message, "n3 is drained") {
		t.Errorf("sentinels were restarted on %v; %s", up.sentinels, message)
	}
}

// TestTheCanaryIsDrained checks that replica-priority 0 is not a fault on a drained canary.
func TestTheCanaryIsDrained(t *testing.T) {
	f := newFixture(t)
	id := f.ask(threads("2"), nil)
	f.phase(id, fleet.OperationSoak)
	canary := f.W.Operations[id].Canary
	f.drain(canary.Node)
	f.edit = func(at string, r *fleet.InstanceReport) {
		if at == canary.Group+" "+canary.Node {
			r.Redis.ReplicaPriority = 0
		}
	}
	f.halts(id, canary.Node+" is drained")
}
