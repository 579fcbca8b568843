package rollout_test

import (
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
