//go:build long

package fleettest

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/operation/replace"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// reshapeTimeout is the timeout for a reshape operation.
const reshapeTimeout = 3 * time.Minute

// reshapeTo plans and writes as `redfleet apply` does.
func reshapeTo(t *testing.T, f *Fleet, edit func(*fleet.GroupSpec)) string {
	t.Helper()
	state := f.state(t)
	next, deployed := f.Spec(3, edit), plan.DeployedSpecs(state)
	p := specdiff.Compare(next, state, deployed)
	if p.ValidateShapes(state, deployed, replace.Foresee); len(p.Refused) > 0 || !p.Reshapes("main") {
		t.Fatalf("the plan is %+v", p)
	}
	return applySpec(t, f, next, newOperation(fleet.OperationReshape))
}

// waitReshaped waits for an operation to finish and checks that every armed interruption occurred. It shortens
// the sentinels' INFO period so that discovering replicas does not take 10 s.
func (ir *interruptedRun) waitReshaped(t *testing.T, id string) (outcome string) {
	t.Helper()
	var op fleet.Operation
	quick := map[string]bool{}
	ir.waitUntil(t, reshapeTimeout, "the operation is done", func() bool {
		state, err := ir.f.World(t.Context())
		if err != nil {
			return false
		}
		for node, report := range state.Reports {
			if i := report.Report.Instance("sentinel-main-26379"); i != nil && i.Sentinel != nil && !quick[node] {
				quick[node] = true
				cliTry(t, ir.f, nodeNumber(t, node), sentinelPort, ir.f.Password(), "SENTINEL DEBUG info-period 200")
			}
		}
		if now := state.Operations[id]; now.Waits != op.Waits && now.Waits != "" {
			t.Log(time.Now().Format("04:05.0"), now.Waits)
		}
		op = state.Operations[id]
		return op.Phase == fleet.OperationDone || op.Halted
	})
	if op.Refused || op.Halted {
		t.Fatalf("the operation is %+v", op)
	}
	ir.checkAllInterrupted(t)
	ir.arm(nil)
	return op.Outcome
}

// TestChangeSentinelSettingsLong checks that sentinel settings are applied live, persisted,
// delivered to a sentinel that was offline, and used in a failover.
func TestChangeSentinelSettingsLong(t *testing.T) {
	t.Parallel()
	f, ir := startInterruptible(t, 3, nil)
	master := f.master(t)
	away := master%3 + 1
	before, done := invocations(t, f, 3), application(t, f)
	to := func(downAfter time.Duration, quorum int) func(*fleet.GroupSpec) {
		return func(g *fleet.GroupSpec) {
			g.OnCrash, g.Service = fleet.OnCrashRestart, "test-renamed"
			g.Sentinel = fleet.SentinelSpec{Quorum: quorum, DownAfter: fleet.Duration(downAfter), FailoverTimeout: fleet.Duration(7 * time.Second), ParallelSyncs: 2}
		}
	}
	want := func(i int, downAfter time.Duration, quorum int) {
		t.Helper()
		m, err := f.Sentinel(i).Master(t.Context(), "main")
		if err != nil || m.DownAfter != downAfter || m.Quorum != quorum || m.FailoverTimeout != 7*time.Second || m.ParallelSyncs != 2 {
			t.Errorf("the sentinel on n%d has %+v (%v)", i, m, err)
		}
		if conf := ReadFile(t, filepath.Join(instanceDir(f, i, fleet.KindSentinel), "sentinel.conf")); !strings.Contains(conf, fmt.Sprintln("down-after-milliseconds main", downAfter.Milliseconds())) || strings.Contains(conf, "main 30000") {
			t.Errorf("the sentinel on n%d has not written all down", i)
		}
	}
	ir.arm([]effect.Label{coordinator.LabelRequest, apply.LabelMonitor})
	ir.waitReshaped(t, reshapeTo(t, f, to(20*time.Second, 3)))
	f.WaitServing(servingTimeout)
	for i := 1; i <= 3; i++ {
		want(i, 20*time.Second, 3)
	}
	if entries, err := f.Client.Services(t.Context(), "test-main"); len(entries) > 0 || err != nil {
		t.Errorf("the old service has %v (%v)", entries, err)
	}
	if n := countRestarted(before, invocations(t, f, 3)); n != 0 {
		t.Errorf("%d processes were restarted", n)
	}

	stopAgent(t, f, away)
	kill(t, f, away, fleet.KindSentinel)
	if outcome := ir.waitReshaped(t, reshapeTo(t, f, to(4*time.Second, 2))); !strings.Contains(outcome, fmt.Sprintf("to be updated on return: the sentinel of main on n%d", away)) {
		t.Errorf("the outcome is %q", outcome)
	}
	ir.agent(away)
	f.WaitServing(servingTimeout)
	for i := 1; i <= 3; i++ {
		want(i, 4*time.Second, 2)
	}
	t.Log("change kind=sentinel-settings", done())

	stopAgent(t, f, master)
	kill(t, f, master, fleet.KindRedis)
	waittest.For(t, 19*time.Second, "a failover, sooner than the earlier settings allow", func() bool {
		named, err := f.Sentinel(away).GetMasterAddr(t.Context(), "main")
		return err == nil && named.Host != f.Host(master)
	})
}

// TestChangeMembersLong adds a replica and two sentinels, one on a node of its own, with a spec
// that supersedes one in progress. It then removes the master's server and two sentinels, one from
// a node that keeps its replica.
func TestChangeMembersLong(t *testing.T) {
	t.Parallel()
	on := func(servers, sentinels []string) func(*fleet.GroupSpec) {
		return func(g *fleet.GroupSpec) {
			g.Nodes, g.Sentinel.Nodes, g.Sentinel.DownAfter = servers, sentinels, fleet.Duration(5*time.Second)
		}
	}
	three, five := []string{"n1", "n2", "n3"}, []string{"n1", "n2", "n3", "n4", "n5"}
	f, ir := startInterruptible(t, 5, on(three, three))
	master := f.WaitServing(servingTimeout).Master.Node
	before, done := invocations(t, f, 3), application(t, f)

	ir.arm([]effect.Label{coordinator.LabelRequest, apply.LabelStart})
	first := reshapeTo(t, f, on(five[:4], three))
	ir.waitReshaped(t, reshapeTo(t, f, on(five[:4], five)))
	a := f.WaitServing(servingTimeout)
	if len(a.Replicas) != 3 || len(a.Sentinels) != 5 || a.Quorum.Required != 3 || a.Master.Node != master || !isDone(t, f, first)() {
		t.Errorf("the group is %+v", a)
	}

	rest := slices.DeleteFunc(slices.Clone(five[:4]), func(node string) bool { return node == master })
	ir.arm([]effect.Label{coordinator.LabelRequest, apply.LabelRetire, apply.LabelForget})
	ir.waitReshaped(t, reshapeTo(t, f, on(rest, three)))
	a = f.WaitServing(servingTimeout)
	if len(a.Replicas) != 2 || len(a.Sentinels) != 3 || a.Quorum.Required != 2 || a.Master.Node == master {
		t.Errorf("the group is %+v", a)
	}
	if now := invocations(t, f, 5); countRestarted(before, now) != 1 || len(now) != 6 {
		t.Errorf("these ran: %v; these run: %v", before, now)
	}
	if files, _ := filepath.Glob(filepath.Join(instanceDir(f, nodeNumber(t, master), fleet.KindRedis), "appendonly*")); len(files) == 0 {
		t.Errorf("the data of %s is not kept", master)
	}

	ir.waitReshaped(t, reshapeTo(t, f, on(five[:4], five))) // as `spec revert` does
	if a = f.WaitServing(servingTimeout); len(a.Replicas) != 3 || len(a.Sentinels) != 5 {
		t.Errorf("the group is %+v", a)
	}
	t.Log("change kind=members", done())
}

// TestChangeGrowLong checks that a replication group gains sentinels without a restart, and then
// survives losing its master.
func TestChangeGrowLong(t *testing.T) {
	t.Parallel()
	f, ir := startInterruptible(t, 3, withoutSentinels)
	master := f.master(t)
	before := invocations(t, f, 3)
	w := startWriters(t, 1, 20*time.Millisecond, f.client(t, master)) // clients do not use Sentinel yet
	ir.arm([]effect.Label{coordinator.LabelRequest, coordinator.LabelCommit, apply.LabelSentinel, apply.LabelStart})
	ir.waitReshaped(t, reshapeTo(t, f, func(g *fleet.GroupSpec) { g.Sentinel.DownAfter = fleet.Duration(5 * time.Second) }))
	a := f.WaitServing(servingTimeout)
	w.Stop()
	if n := countRestarted(before, invocations(t, f, 3)); n != 0 || a.Topology != fleet.Sentinel || len(a.Sentinels) != 3 || nodeNumber(t, a.Master.Node) != master {
		t.Errorf("%d processes were restarted, and the group is %+v", n, a)
	}

	kill(t, f, master, fleet.KindRedis)
	t.Log("change kind=grow", checkWrites(t, w, f.client(t, waitMaster(t, f, master))))
}
