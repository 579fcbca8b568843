//go:build integration || long

package fleettest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestSilentAgents checks that an unresponsive agent is detected within statusDelay while its server is
// still shown as master. It then powers off all nodes. Although their sessions last for minutes, no
// status may show the group serving after statusDelay, including the surviving coordinator's.
func TestSilentAgents(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.Apply(fleet.SpecRecord{Spec: f.Spec(3, nil)})
	f.StartCoordinator(1, nil)
	agents := map[string]*killableDaemon{}
	for i := range 3 {
		agents[node(i+1)] = f.killableAgent(i+1, nil)
	}
	master := f.WaitServing(servingTimeout).Master.Node
	elapsed := stopwatch(pollStep)
	agents[master].kill()
	for elapsed() < statusDelay {
		a, err := f.Assessment(t.Context())
		if err != nil || a.Master == nil || a.Master.Node != master || a.State == fleet.GroupDown {
			t.Fatalf("%s after its agent's end: %s with master %v: %s (%v)", elapsed(), a.State, a.Master, a.Reason, err)
		}
		time.Sleep(100 * time.Millisecond)
	}
	a, err := f.Assessment(t.Context())
	if err != nil || a.State != fleet.GroupDegraded || !failsWith(a, assess.CheckReports, []string{master}) {
		t.Errorf("%s: %s (%v)", a.State, a.Reason, err)
	}
	agents[master] = agents[master].restart()
	f.WaitServing(servingTimeout)

	elapsed = stopwatch(pollStep)
	for _, d := range agents {
		d.kill()
	}
	f.killAll()
	a = f.WaitFor(servingTimeout, "no agent reports", func(a fleet.Assessment) bool {
		if took := elapsed(); took > statusDelay {
			t.Fatalf("the status still shows a master after %s, want %s", took, statusDelay)
		}
		return a.State != fleet.GroupServing && a.Master == nil
	})
	if a.State != fleet.GroupDegraded || len(a.Unheard) == 0 {
		t.Errorf("%s: %s", a.State, a.Reason)
	}
	state := f.state(t)
	for node, r := range state.Reports {
		if !r.Alive {
			t.Errorf("the session of %s has ended, which revealed the failure", node)
		}
	}
	waitEvent(t, f, servingTimeout, "no node of the group has reported for")
}

// TestTwoMastersAreReported checks that status reports two masters when a frozen master resumes after a
// failover. Neither the agents nor the sentinels can demote it until then.
func TestTwoMastersAreReported(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.Apply(fleet.SpecRecord{Spec: f.Spec(3, nil)})
	f.StartCoordinator(1, nil)
	var reported atomic.Bool
	blockDemotion := func(_ context.Context, l effect.Label, _ effect.Point) error {
		if l == agent.LabelKill || l == agent.LabelDepose && !reported.Load() {
			return errors.New("blocked by the test")
		}
		return nil
	}
	for i := range 3 {
		f.StartAgent(i+1, func(o *agent.Options) { o.Hook = blockDemotion })
	}
	old := f.master(t)
	signal(t, f, old, fleet.KindRedis, syscall.SIGSTOP)
	waittest.For(t, failoverTimeout, "SENTINEL FAILOVER is accepted", func() bool { return f.Sentinel(old%3+1).Failover(t.Context(), "main") == nil })
	waittest.For(t, failoverTimeout, "no sentinel names the old master", func() bool { return sentinelsNaming(t, f, old) == 0 })
	renameForSentinels(t, f, "SLAVEOF", "DISABLED")
	renameForSentinels(t, f, "REPLICAOF", "DISABLED")
	signal(t, f, old, fleet.KindRedis, syscall.SIGCONT)
	warning := fmt.Sprintf("Writes to n%d (%s) since the failover will be lost", old, addrOf(f, old))
	f.WaitFor(failoverTimeout, "status reports two masters", func(a fleet.Assessment) bool { return strings.Contains(a.Reason, warning) })
	reported.Store(true)
	server := f.Redis(old)
	waittest.For(t, failoverTimeout, "an agent demotes the old master", func() bool {
		r, err := server.Role(t.Context())
		return err == nil && r.Role == fleet.RoleReplica
	})
}

// renameForSentinels makes the three sentinels send substitute in place of command.
func renameForSentinels(t *testing.T, f *Fleet, command, substitute string) {
	t.Helper()
	for i := 1; i <= 3; i++ {
		c := goredis.NewClient(&goredis.Options{
			Addr: fleet.Addr{Host: f.Host(i), Port: sentinelPort}.String(), Password: f.Password(), Protocol: 2, DisableIdentity: true, ReadTimeout: replyTimeout,
		})
		if err := errors.Join(c.Do(t.Context(), "SENTINEL", "SET", "main", "rename-command", command, substitute).Err(), c.Close()); err != nil {
			t.Error(err) // not Fatal, because hooks call this
		}
	}
}

// sentinelsNaming returns how many of the three sentinels name node n<master> as the master.
func sentinelsNaming(t *testing.T, f *Fleet, master int) (n int) {
	t.Helper()
	for i := 1; i <= 3; i++ {
		c := f.Sentinel(i)
		v, err := c.Observe(t.Context(), "main", false)
		_ = c.Close()
		if err != nil {
			t.Error(err)
		} else if v.Report.Master == addrOf(f, master) {
			n++
		}
	}
	return n
}

// TestFailoverEvents checks that each failover writes one event with both masters and the reason,
// even without a coordinator.
func TestFailoverEvents(t *testing.T) {
	t.Parallel()
	f := bringUp(t, 3, quickDetection)
	master := f.master(t)
	stopCoordinator(f)
	for _, c := range []struct {
		why string
		do  func(old int)
	}{
		{"a manual SENTINEL FAILOVER", func(old int) {
			waittest.For(t, failoverTimeout, "SENTINEL FAILOVER is taken", func() bool { return f.Sentinel(old).Failover(t.Context(), "main") == nil })
		}},
		{"automatic Sentinel failover", func(old int) { _ = f.Redis(old).Shutdown(t.Context(), false) }},
	} {
		old := master
		c.do(old)
		master = waitMaster(t, f, old)
		line := fleet.MasterChangeText(node(master), node(old)) + ": " + c.why
		waitEvent(t, f, failoverTimeout, line)
	}
	if n := countEvents(t, f, `"kind":"failover"`); n != 2 {
		t.Errorf("%d failover events, want 2:\n%s", n, eventLines(t, f))
	}
}

// eventLines returns one line per event.
func eventLines(t *testing.T, f *Fleet) string {
	t.Helper()
	entries, err := f.Client.List(t.Context(), f.Keys.Events())
	errtest.Must(t, err)
	var b strings.Builder
	for _, entry := range entries {
		if e, err := records.Decode[fleet.Event](entry.Key, entry.Value); err == nil {
			fmt.Fprintf(&b, "%s %s: %s\n", e.Who, e.What, e.Why)
		}
	}
	return b.String()
}

// waitEvent waits for an event that contains text.
func waitEvent(t *testing.T, f *Fleet, limit time.Duration, text string) {
	t.Helper()
	waittest.For(t, limit, "an event with "+text, func() bool { return strings.Contains(eventLines(t, f), text) })
}

// TestDemotionInterrupted checks that an agent starts to demote the old master within a few polls
// of a manual SENTINEL FAILOVER, and completes this despite interruptions. Writes to that master are
// lost (hazard S12). The sentinels, which take at least 8 s, are kept from demoting it.
func TestDemotionInterrupted(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.Apply(fleet.SpecRecord{Spec: f.Spec(3, func(g *fleet.GroupSpec) { g.Prefer = "n1" })})
	ir := newInterruptedRun(f, replacedLabels())
	var polls atomic.Int32 // of the old master by its agent, until the first attempt to demote it
	ir.editAgent = func(o *agent.Options) {
		o.Outside.Network = &spyNetwork{sent: func(addr string, data []byte) {
			if o.Config.Node == "n1" && addr == addrOf(f, 1).String() && bytes.Contains(bytes.ToUpper(data), []byte("\nINFO\r")) && !ir.armed()[0].taken.Load() {
				polls.Add(1)
			}
		}}
	}
	ir.start(3)
	f.WaitServing(servingTimeout)
	sentinel, old := f.Sentinel(2), f.Redis(1)
	waittest.NoError(t, failoverTimeout, func() error { return sentinel.Failover(t.Context(), "main") })
	waittest.For(t, failoverTimeout, "no sentinel names the old master", func() bool { return sentinelsNaming(t, f, 1) == 0 })
	before := polls.Load()
	renameForSentinels(t, f, "SLAVEOF", "DISABLED")
	renameForSentinels(t, f, "REPLICAOF", "DISABLED")
	ir.waitUntil(t, failoverTimeout, "an agent demotes the old master and is killed", func() bool {
		r, err := old.Role(t.Context())
		return err == nil && r.Role == fleet.RoleReplica && ir.armed()[1].taken.Load()
	})
	ir.checkAllInterrupted(t)
	if n := polls.Load() - before; before == 0 || n > 5 {
		t.Errorf("the agent polled %d times before the failover and %d times after it, want at most 5 after it", before, n)
	}
	checkReplication(t, f, 3)
}

// replacedLabels returns the effects of demoting a replaced master.
func replacedLabels() []effect.Label { return []effect.Label{agent.LabelDepose} }
