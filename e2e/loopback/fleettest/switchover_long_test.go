//go:build long

package fleettest

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// switchoverTimeout is the timeout for a switchover, including coordinator restarts.
const switchoverTimeout = 2 * time.Minute

// runOperation submits an operation and returns it once it is done.
func runOperation(t *testing.T, s *interruptedRun, kind fleet.OperationKind, edit func(*fleet.Operation)) fleet.Operation {
	t.Helper()
	r := operation.New(ulid.Make().String(), "test", time.Now(), kind, nil)
	r.Within = fleet.Duration(switchoverTimeout)
	edit(&r)
	submit(t, s.f, r)
	s.waitUntil(t, switchoverTimeout, string(kind)+" is done", isDone(t, s.f, r.ID))
	r = s.f.state(t).Requests[r.ID]
	t.Logf("%s after %s: %s", kind, time.Since(r.At).Round(time.Millisecond), r.Outcome)
	return r
}

func switchTo(t *testing.T, s *interruptedRun, node int) fleet.Operation {
	t.Helper()
	return runOperation(t, s, fleet.OperationFailover, func(r *fleet.Operation) { r.Groups, r.To = []string{"main"}, fmt.Sprintf("n%d", node) })
}

// switchAndCheck switches over to node and checks that all priorities are restored, live and in the
// files.
func switchAndCheck(t *testing.T, s *interruptedRun, node int) {
	t.Helper()
	if r := switchTo(t, s, node); r.Refused {
		t.Fatalf("to n%d: %s", node, r.Outcome)
	}
	if master := s.f.WaitServing(servingTimeout).Master.Node; nodeNumber(t, master) != node {
		t.Fatalf("the master is on %s, and was to go to n%d", master, node)
	}
	switchPriorities(t, s, "100", "100", "100")
}

func switchPriorities(t *testing.T, s *interruptedRun, want ...string) {
	t.Helper()
	s.waitUntil(t, failoverTimeout, fmt.Sprint("the priorities are ", want), func() bool {
		for i, one := range want {
			if live, file := setting(t, s.f, i+1, "replica-priority"); live != one || one == "100" && file != one && file != "" {
				return false
			}
		}
		return true
	})
}

// TestChangeSwitchoverLong moves the master around all nodes in both directions, under writes.
// Switchovers are short because the coordinator announces the new master. The test disables the
// sentinels' INFO during each write pause, so that they cannot detect the promotion themselves.
// In the last switchover, the coordinator and agent are instead killed at their steps.
func TestChangeSwitchoverLong(t *testing.T) {
	t.Parallel()
	f, s := startInterruptible(t, 3, nil)
	first := f.master(t)
	a, b := others(first)[0], others(first)[1]
	before, done := invocations(t, f, 3), application(t, f)
	for _, node := range []int{a, b, first, b, a} {
		var announced atomic.Bool
		s.watch(func(_ int, l effect.Label, at effect.Point) {
			switch {
			case l == switchover.LabelPause && at == effect.Before:
				renameForSentinels(t, f, "INFO", "PING")
			case l == switchover.LabelUnpause && at == effect.Before:
				announced.Store(sentinelsNaming(t, f, node) >= 2)
				renameForSentinels(t, f, "INFO", "INFO")
			}
		})
		switchAndCheck(t, s, node)
		if !announced.Load() {
			t.Errorf("writes resumed before n%d was announced to the sentinels", node)
		}
	}
	s.watch(nil)
	s.arm([]effect.Label{coordinator.LabelRequest, coordinator.LabelCommit, apply.LabelPriority, switchover.LabelPause, switchover.LabelAsk})
	switchAndCheck(t, s, first)
	s.checkAllInterrupted(t)
	t.Log("change kind=switchover", done())
	if r := switchTo(t, s, first); r.Refused || !strings.Contains(r.Outcome, "did not move it") {
		t.Errorf("to the master itself: %s", r.Outcome)
	}
	if r := switchTo(t, s, 4); !r.Refused || !strings.Contains(r.Outcome, "no server on n4") {
		t.Errorf("to a stranger: %s", r.Outcome)
	}
	if n := countRestarted(before, invocations(t, f, 3)); n != 0 {
		t.Errorf("%d processes were restarted", n)
	}
}

func submitDrain(t *testing.T, s *interruptedRun, kind fleet.OperationKind, node int) fleet.Operation {
	t.Helper()
	return runOperation(t, s, kind, func(r *fleet.Operation) { r.Node = fmt.Sprintf("n%d", node) })
}

// drainNode drains a node, kills its instances like a reboot, and checks that it returns as a
// replica with priority 0.
func drainNode(t *testing.T, s *interruptedRun, node int) {
	t.Helper()
	if r := submitDrain(t, s, fleet.OperationDrain, node); r.Refused {
		t.Fatal(r.Outcome)
	}
	if role, err := s.f.Redis(node).Role(t.Context()); err != nil || role.Role != fleet.RoleReplica {
		t.Fatalf("n%d may go down, and its server is %+v (%v)", node, role, err)
	}
	starts := serverStarts(t, s.f, node)
	signal(t, s.f, node, fleet.KindRedis, syscall.SIGKILL)
	signal(t, s.f, node, fleet.KindSentinel, syscall.SIGKILL)
	s.waitUntil(t, servingTimeout, "it is back", func() bool {
		in, err := s.f.Redis(node).Observe(t.Context())
		return err == nil && in.LinkUp && serverStarts(t, s.f, node) > starts
	})
	if a := s.f.WaitServing(servingTimeout); !slices.Equal(a.Drained, []string{fmt.Sprintf("n%d", node)}) {
		t.Errorf("drained are %v", a.Drained)
	}
	want := []string{"100", "100", "100"}
	want[node-1] = "0"
	switchPriorities(t, s, want...)
}

func undrainNode(t *testing.T, s *interruptedRun, node int) {
	t.Helper()
	if r := submitDrain(t, s, fleet.OperationUndrain, node); r.Refused {
		t.Fatal(r.Outcome)
	}
	switchPriorities(t, s, "100", "100", "100")
}

// TestChangeDrainLong drains, restarts and undrains each node under writes. Draining a second node
// and switching over to a drained node must be refused. For the first node, which has the master,
// the coordinator and agent are killed at their steps.
func TestChangeDrainLong(t *testing.T) {
	t.Parallel()
	f, s := startInterruptible(t, 3, nil)
	done := application(t, f)
	labels := []effect.Label{coordinator.LabelRequest, coordinator.LabelCommit, apply.LabelPriority}
	for round := range 3 {
		node := f.master(t)
		switch round {
		case 0:
			s.arm(labels)
		case 1: // alone, because another kill could end the switchover earlier; an agent then demotes the old master
			s.arm(nil, newCrashPoint(switchover.LabelDemote, effect.Before))
		default:
			node = others(node)[0]
		}
		drainNode(t, s, node)
		if r := submitDrain(t, s, fleet.OperationDrain, node%3+1); !r.Refused || !strings.Contains(r.Outcome, "1 of 3 sentinels would be left") {
			t.Errorf("a second node: %s", r.Outcome)
		}
		if r := switchTo(t, s, node); !r.Refused || !strings.Contains(r.Outcome, "is drained") {
			t.Errorf("a failover to it: %s", r.Outcome)
		}
		if s.checkAllInterrupted(t); round == 0 {
			s.arm(labels)
		}
		undrainNode(t, s, node)
		s.checkAllInterrupted(t)
	}
	t.Log("change kind=drain", done())
}
