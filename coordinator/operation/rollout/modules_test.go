package rollout_test

import (
	"slices"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// addModule requests a rollout of a module that the given nodes have.
func (to *town) addModule(nodes ...string) string {
	to.edit = func(string, *fleet.InstanceReport) {
		for _, node := range nodes {
			assesstest.Edit(to.W, node, func(r *fleet.ReportRecord) { r.Report.KnowsModules, r.Report.Modules = true, []string{"rejson"} })
		}
	}
	to.W.Spec.Spec.Groups[0].Modules = []string{"rejson"}
	return to.ask(nil, nil)
}

func TestNothingRestartsWithoutTheModule(t *testing.T) {
	to := newTown(t)
	to.halts(to.addModule("n1", "n2"), "the agent on n3 is too old for modules")
	to.started()
}

func TestReplicaThatSkippedAWriteRestartsOutOfTurn(t *testing.T) {
	to := newTown(t)
	id := to.addModule("n1", "n2", "n3")
	to.phase(id, fleet.OperationSoak)
	to.pause(id)
	report := to.edit
	to.edit = func(at string, r *fleet.InstanceReport) {
		report(at, r)
		r.Redis.Skipped = at == assesstest.Group+" n3" && len(to.starts) < 2
	}
	to.until("n3 restarts", func() bool { return len(to.starts) == 2 })
	to.resume(id)
	to.phase(id, fleet.OperationDone)
	to.started(assesstest.Group+" n2", assesstest.Group+" n3", assesstest.Group+" n1")
}

// The town fails the test if two servers are down together.
func TestReplicasThatSkippedAWriteRestartOneAtATime(t *testing.T) {
	to := newTown(t)
	to.addModule("n1", "n2", "n3")
	report := to.edit
	to.edit = func(at string, r *fleet.InstanceReport) {
		report(at, r)
		r.Redis.Skipped = r.Redis.Role == fleet.RoleReplica && to.servers[at].starts == 0
	}
	to.until("both replicas restart", func() bool { return len(to.starts) == 2 })
	to.started(assesstest.Group+" n2", assesstest.Group+" n3")
}

// ineligible waits until exactly the given nodes report that they await a module.
func (to *town) ineligible(want ...string) {
	to.t.Helper()
	to.until("the ineligible servers", func() bool {
		return slices.Equal(want, slices.DeleteFunc([]string{"n1", "n2", "n3"}, func(node string) bool {
			r := assesstest.Redis(to.W, node).Redis
			return r == nil || !r.AwaitsModules
		}))
	})
}

func TestServersWithoutTheModuleAreIneligibleWhileOneHasIt(t *testing.T) {
	to := newTown(t)
	for node, zone := range map[string]string{"n1": "a", "n2": "a", "n3": "b"} { // the check spread must not block
		assesstest.Edit(to.W, node, func(r *fleet.ReportRecord) { r.Report.Zone = zone })
	}
	id := to.addModule("n1", "n2", "n3")
	to.ineligible("n1", "n3")
	to.started(assesstest.Group + " n2")
	to.ineligible("n1")
	to.phase(id, fleet.OperationDone)
	to.ineligible()
	to.started(assesstest.Group+" n2", assesstest.Group+" n3", assesstest.Group+" n1")
}

func TestServersAreEligibleAgainIfTheCanaryIsLost(t *testing.T) {
	to := newTown(t)
	to.addModule("n1", "n2", "n3")
	to.ineligible("n1", "n3")
	to.Dead["n2"] = true
	to.ineligible()
}

func TestNoSwitchoverWhileTheMasterIsEligibleWithoutTheModule(t *testing.T) {
	to := newTown(t)
	to.Dead["the ear of "+assesstest.Group+" n1"] = true
	to.halts(to.addModule("n1", "n2", "n3"), "the server on n1 lacks a new module, and could still be promoted")
	if len(to.moves) > 0 {
		t.Errorf("the master moved from %q", to.moves)
	}
}

func TestPromotedCanaryGetsOneEligibleReplica(t *testing.T) {
	to := newTown(t)
	id := to.addModule("n1", "n2", "n3")
	to.phase(id, fleet.OperationSoak)
	to.pause(id)
	to.Master = "n2"
	to.wait(deadline)
	to.started(assesstest.Group+" n2", assesstest.Group+" n1")
}

func TestRevertRestartsAReplicaThatSkippedAWrite(t *testing.T) {
	to := newTown(t)
	to.phase(to.addModule("n1", "n2", "n3"), fleet.OperationSoak)
	n2, n3 := assesstest.Group+" n2", assesstest.Group+" n3"
	to.edit = func(at string, r *fleet.InstanceReport) {
		if r.Redis.Skipped = at == n3 && to.servers[at].starts == 0; at == n2 && to.servers[at].starts == 1 {
			r.Redis.Link = "down" // so n3 does not restart out of turn
		}
	}
	to.wait(startTakes)
	to.started(n2)
	to.W.Spec.Spec.Groups[0].Modules = nil
	to.phase(to.ask(nil, nil), fleet.OperationDone)
	to.started(n2, n2, n3)
}
