package rollout_test

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func (to *town) drain(node string) {
	goal := to.W.Goals[node]
	goal.Drained = &fleet.Drain{}
	to.W.Goals[node] = goal
}

// TestNoTurnBesideADrainedNode checks that no server or sentinel restarts while a node is drained.
func TestNoTurnBesideADrainedNode(t *testing.T) {
	to := newTown(t)
	to.drain("n3")
	to.halts(to.ask(threads("2"), nil), "timed out after 1m: n3 is drained (redfleet undrain n3)")
	to.started()

	up := newEngineTown(t)
	id := up.upgrade(redis("8.0"))
	for range 400 {
		if up.pass(); len(up.sentinels) > 0 {
			up.drain("n3")
		}
		if up.W.Requests[id].Halted {
			break
		}
	}
	if says := up.W.Requests[id].Waits; len(up.sentinels) != 1 || !strings.Contains(says, "n3 is drained") {
		t.Errorf("sentinels were restarted on %v; %s", up.sentinels, says)
	}
}

// TestTheCanaryIsDrained checks that replica-priority 0 is not a fault on a drained canary.
func TestTheCanaryIsDrained(t *testing.T) {
	to := newTown(t)
	id := to.ask(threads("2"), nil)
	to.phase(id, fleet.OperationSoak)
	canary := to.W.Requests[id].Canary
	to.drain(canary.Node)
	to.edit = func(at string, r *fleet.InstanceReport) {
		if at == canary.Group+" "+canary.Node {
			r.Redis.ReplicaPriority = 0
		}
	}
	to.halts(id, canary.Node+" is drained")
}
