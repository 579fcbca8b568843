//go:build integration || long

package fleettest

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// rolloutTimeout is the timeout for a rollout over three servers.
const rolloutTimeout = 3 * time.Minute

func withConfig(config fleet.Directives) func(*fleet.GroupSpec) {
	return func(g *fleet.GroupSpec) {
		g.Config = config
	}
}

func rollOut(t *testing.T, f *Fleet, config fleet.Directives) string {
	t.Helper()
	return applySpec(t, f, f.Spec(3, withConfig(config)), newRollout(time.Second, rolloutTimeout))
}

// serverStarts counts the starts in the server log of node n<i>.
func serverStarts(t *testing.T, f *Fleet, i int) int {
	t.Helper()
	return strings.Count(ReadFile(t, filepath.Join(instanceDir(f, i, fleet.KindRedis), "redis.log")), "Server initialized")
}

// TestRollout checks that adding and removing restart-only directives restarts each server once,
// under writes and with the acting daemon killed at each step.
func TestRollout(t *testing.T) {
	t.Parallel()
	f, ir := startInterruptible(t, 3, withConfig(fleet.Directives{"tcp-backlog": {"100"}}))
	was := f.WaitServing(servingTimeout).Master.Node
	before, done := invocations(t, f, 3), application(t, f)
	ir.arm([]effect.Label{coordinator.LabelRequest, coordinator.LabelCommit, apply.LabelRestart, apply.LabelRedis, apply.LabelStart})
	ir.waitUntil(t, rolloutTimeout, "the rollout is done", isDone(t, f, rollOut(t, f, fleet.Directives{"databases": {"32"}})))
	if f.WaitServing(servingTimeout).Master.Node == was {
		t.Error("the master was not moved")
	}
	t.Log("change kind=restart", done())
	for i := 1; i <= 3; i++ {
		databases, _ := setting(t, f, i, "databases")
		backlog, _ := setting(t, f, i, "tcp-backlog")
		if n := serverStarts(t, f, i); databases != "32" || backlog != "511" || n != 2 {
			t.Errorf("n%d has databases %s and tcp-backlog %s, after %d starts in all", i, databases, backlog, n)
		}
	}
	if n := countRestarted(before, invocations(t, f, 3)); n != 3 {
		t.Errorf("%d processes were restarted, of 3 servers and 3 sentinels", n)
	}
	ir.checkAllInterrupted(t)
}

// TestRolloutHalts checks that a directive that prevents startup affects only one server, which the
// previous spec restores. The group keeps serving.
func TestRolloutHalts(t *testing.T) {
	t.Parallel()
	f := bringUp(t, 3, withConfig(nil))
	before, done := invocations(t, f, 3), application(t, f)
	id := rollOut(t, f, fleet.Directives{"databases": {"0"}})
	var op fleet.Operation
	waittest.For(t, rolloutTimeout/3, "it halts", func() bool {
		state, err := f.World(t.Context())
		op = state.Operations[id]
		return err == nil && op.Halted
	})
	if t.Log(op.Waits); !strings.Contains(op.Waits, fleet.EndsAtStart) {
		t.Error("it does not mention why")
	}
	waittest.For(t, rolloutTimeout, "it is taken back", isDone(t, f, rollOut(t, f, nil)))
	f.WaitServing(servingTimeout)
	t.Log("change kind=revert", done())
	if n := countRestarted(before, invocations(t, f, 3)); n != 1 || !isDone(t, f, id)() {
		t.Errorf("%d processes were touched, want 1, and the first rollout ended", n)
	}
}
