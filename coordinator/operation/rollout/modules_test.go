package rollout_test

import (
	"slices"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// addModule requests a rollout of a module that the given nodes have.
func (f *fixture) addModule(nodes ...string) string {
	f.edit = func(string, *fleet.InstanceReport) {
		for _, node := range nodes {
			assesstest.Edit(f.W, node, func(r *fleet.ReportRecord) { r.Report.Modules = []string{"rejson"} })
		}
	}
	f.W.Spec.Spec.Groups[0].Modules = []string{"rejson"}
	return f.ask(nil, nil)
}

func TestNothingRestartsWithoutTheModule(t *testing.T) {
	f := newFixture(t)
	f.halts(f.addModule("n1", "n2"), "n3 does not have the module rejson")
	f.started()
}

func TestReplicaThatSkippedAWriteRestartsOutOfTurn(t *testing.T) {
	f := newFixture(t)
	id := f.addModule("n1", "n2", "n3")
	f.phase(id, fleet.OperationSoak)
	f.pause(id)
	report := f.edit
	f.edit = func(at string, r *fleet.InstanceReport) {
		report(at, r)
		r.Redis.Skipped = at == assesstest.Group+" n3" && len(f.starts) < 2
	}
	f.until("n3 restarts", func() bool { return len(f.starts) == 2 })
	f.resume(id)
	f.phase(id, fleet.OperationDone)
	f.started(assesstest.Group+" n2", assesstest.Group+" n3", assesstest.Group+" n1")
}

// The fixture fails the test if two servers are down together.
func TestReplicasThatSkippedAWriteRestartOneAtATime(t *testing.T) {
	f := newFixture(t)
	f.addModule("n1", "n2", "n3")
	report := f.edit
	f.edit = func(at string, r *fleet.InstanceReport) {
		report(at, r)
		r.Redis.Skipped = r.Redis.Role == fleet.RoleReplica && f.servers[at].starts == 0
	}
	f.until("both replicas restart", func() bool { return len(f.starts) == 2 })
	f.started(assesstest.Group+" n2", assesstest.Group+" n3")
}

// ineligible waits until exactly the given nodes report that they await a module.
func (f *fixture) ineligible(want ...string) {
	f.t.Helper()
	f.until("the ineligible servers", func() bool {
		return slices.Equal(want, slices.DeleteFunc([]string{"n1", "n2", "n3"}, func(node string) bool {
			r := assesstest.Redis(f.W, node).Redis
			return r == nil || !r.AwaitsModules
		}))
	})
}

func TestServersWithoutTheModuleAreIneligibleWhileOneHasIt(t *testing.T) {
	f := newFixture(t)
	for node, zone := range map[string]string{"n1": "a", "n2": "a", "n3": "b"} { // the check spread must not block
		assesstest.Edit(f.W, node, func(r *fleet.ReportRecord) { r.Report.Zone = zone })
	}
	id := f.addModule("n1", "n2", "n3")
	f.ineligible("n1", "n3")
	f.started(assesstest.Group + " n2")
	f.ineligible("n1")
	f.phase(id, fleet.OperationDone)
	f.ineligible()
	f.started(assesstest.Group+" n2", assesstest.Group+" n3", assesstest.Group+" n1")
}

func TestServersAreEligibleAgainIfTheCanaryIsLost(t *testing.T) {
	f := newFixture(t)
	f.addModule("n1", "n2", "n3")
	f.ineligible("n1", "n3")
	f.Dead["n2"] = true
	f.ineligible()
}

func TestNoSwitchoverWhileTheMasterIsEligibleWithoutTheModule(t *testing.T) {
	f := newFixture(t)
	f.Dead["the ear of "+assesstest.Group+" n1"] = true
	f.halts(f.addModule("n1", "n2", "n3"), "the server on n1 lacks a new module, and could still be promoted")
	if len(f.moves) > 0 {
		t.Errorf("the master moved from %q", f.moves)
	}
}

func TestPromotedCanaryGetsOneEligibleReplica(t *testing.T) {
	f := newFixture(t)
	id := f.addModule("n1", "n2", "n3")
	f.phase(id, fleet.OperationSoak)
	f.pause(id)
	f.Master = "n2"
	f.wait(deadline)
	f.started(assesstest.Group+" n2", assesstest.Group+" n1")
}

func TestRevertRestartsAReplicaThatSkippedAWrite(t *testing.T) {
	f := newFixture(t)
	f.phase(f.addModule("n1", "n2", "n3"), fleet.OperationSoak)
	n2, n3 := assesstest.Group+" n2", assesstest.Group+" n3"
	f.edit = func(at string, r *fleet.InstanceReport) {
		if r.Redis.Skipped = at == n3 && f.servers[at].starts == 0; at == n2 && f.servers[at].starts == 1 {
			r.Redis.Link = "down" // so n3 does not restart out of turn
		}
	}
	f.wait(startTakes)
	f.started(n2)
	f.W.Spec.Spec.Groups[0].Modules = nil
	f.phase(f.ask(nil, nil), fleet.OperationDone)
	f.started(n2, n2, n3)
}
