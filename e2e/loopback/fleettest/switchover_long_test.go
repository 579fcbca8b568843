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
func runOperation(t *testing.T, ir *interruptedRun, kind fleet.OperationKind, edit func(*fleet.Operation)) fleet.Operation {
	t.Helper()
	op := operation.New(ulid.Make().String(), "test", time.Now(), kind, nil)
	op.Within = fleet.Duration(switchoverTimeout)
	edit(&op)
	submit(t, ir.f, op)
	ir.waitUntil(t, switchoverTimeout, string(kind)+" is done", isDone(t, ir.f, op.ID))
	op = ir.f.state(t).Operations[op.ID]
	t.Logf("%s after %s: %s", kind, time.Since(op.At).Round(time.Millisecond), op.Outcome)
	return op
}

func switchTo(t *testing.T, ir *interruptedRun, node int) fleet.Operation {
	t.Helper()
	return runOperation(t, ir, fleet.OperationFailover, func(op *fleet.Operation) { op.Groups, op.To = []string{"main"}, fmt.Sprintf("n%d", node) })
}

// switchAndCheck switches over to node and checks that all priorities are restored, live and in the
// files.
func switchAndCheck(t *testing.T, ir *interruptedRun, node int) {
	t.Helper()
	if op := switchTo(t, ir, node); op.Refused {
		t.Fatalf("to n%d: %s", node, op.Outcome)
	}
	if master := ir.f.WaitServing(servingTimeout).Master.Node; nodeNumber(t, master) != node {
		t.Fatalf("the master is on %s, and was to go to n%d", master, node)
	}
	switchPriorities(t, ir, "100", "100", "100")
}

func switchPriorities(t *testing.T, ir *interruptedRun, want ...string) {
	t.Helper()
	ir.waitUntil(t, failoverTimeout, fmt.Sprint("the priorities are ", want), func() bool {
		for i, one := range want {
			if live, file := setting(t, ir.f, i+1, "replica-priority"); live != one || one == "100" && file != one && file != "" {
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
	f, ir := startInterruptible(t, 3, nil)
	first := f.master(t)
	a, b := others(first)[0], others(first)[1]
	before, done := invocations(t, f, 3), application(t, f)
	for _, node := range []int{a, b, first, b, a} {
		var announced, renamed atomic.Bool
		ir.watch(func(_ int, l effect.Label, at effect.Point) {
			switch {
			case l == switchover.LabelPause && at == effect.Before && !renamed.Swap(true): // its fsyncs would stall a renewal
				renameForSentinels(t, f, "INFO", "PING")
			case l == switchover.LabelUnpause && at == effect.Before:
				announced.Store(sentinelsNaming(t, f, node) >= 2)
				renameForSentinels(t, f, "INFO", "INFO")
				renamed.Store(false)
			}
		})
		switchAndCheck(t, ir, node)
		if !announced.Load() {
			t.Errorf("writes resumed before n%d was announced to the sentinels", node)
		}
	}
	ir.watch(nil)
	ir.arm([]effect.Label{coordinator.LabelRequest, coordinator.LabelCommit, apply.LabelPriority, switchover.LabelPause, switchover.LabelAsk})
	switchAndCheck(t, ir, first)
	ir.checkAllInterrupted(t)
	t.Log("change kind=switchover", done())
	if op := switchTo(t, ir, first); op.Refused || !strings.Contains(op.Outcome, "did not move it") {
		t.Errorf("to the master itself: %s", op.Outcome)
	}
	if op := switchTo(t, ir, 4); !op.Refused || !strings.Contains(op.Outcome, "no server on n4") {
		t.Errorf("to a stranger: %s", op.Outcome)
	}
	if n := countRestarted(before, invocations(t, f, 3)); n != 0 {
		t.Errorf("%d processes were restarted", n)
	}
}

func submitDrain(t *testing.T, ir *interruptedRun, kind fleet.OperationKind, node int) fleet.Operation {
	t.Helper()
	return runOperation(t, ir, kind, func(op *fleet.Operation) { op.Node = fmt.Sprintf("n%d", node) })
}

// drainNode drains a node, kills its instances like a reboot, and checks that it returns as a
// replica with priority 0.
func drainNode(t *testing.T, ir *interruptedRun, node int) {
	t.Helper()
	if op := submitDrain(t, ir, fleet.OperationDrain, node); op.Refused {
		t.Fatal(op.Outcome)
	}
	if role, err := ir.f.Redis(node).Role(t.Context()); err != nil || role.Role != fleet.RoleReplica {
		t.Fatalf("n%d may go down, and its server is %+v (%v)", node, role, err)
	}
	starts := serverStarts(t, ir.f, node)
	signal(t, ir.f, node, fleet.KindRedis, syscall.SIGKILL)
	signal(t, ir.f, node, fleet.KindSentinel, syscall.SIGKILL)
	ir.waitUntil(t, servingTimeout, "it is back", func() bool {
		in, err := ir.f.Redis(node).Observe(t.Context())
		return err == nil && in.LinkUp && serverStarts(t, ir.f, node) > starts
	})
	if a := ir.f.WaitServing(servingTimeout); !slices.Equal(a.Drained, []string{fmt.Sprintf("n%d", node)}) {
		t.Errorf("drained are %v", a.Drained)
	}
	want := []string{"100", "100", "100"}
	want[node-1] = "0"
	switchPriorities(t, ir, want...)
}

func undrainNode(t *testing.T, ir *interruptedRun, node int) {
	t.Helper()
	if op := submitDrain(t, ir, fleet.OperationUndrain, node); op.Refused {
		t.Fatal(op.Outcome)
	}
	switchPriorities(t, ir, "100", "100", "100")
}

// TestChangeDrainLong drains, restarts and undrains each node under writes. Draining a second node
// and switching over to a drained node must be refused. For the first node, which has the master,
// the coordinator and agent are killed at their steps.
func TestChangeDrainLong(t *testing.T) {
	t.Parallel()
	f, ir := startInterruptible(t, 3, nil)
	done := application(t, f)
	labels := []effect.Label{coordinator.LabelRequest, coordinator.LabelCommit, apply.LabelPriority}
	for round := range 3 {
		node := f.master(t)
		switch round {
		case 0:
			ir.arm(labels)
		case 1: // alone, because another kill could end the switchover earlier; an agent then demotes the old master
			ir.arm(nil, newCrashPoint(switchover.LabelDemote, effect.Before))
		default:
			node = others(node)[0]
		}
		drainNode(t, ir, node)
		if op := submitDrain(t, ir, fleet.OperationDrain, node%3+1); !op.Refused || !strings.Contains(op.Outcome, "1 of 3 sentinels would be left") {
			t.Errorf("a second node: %s", op.Outcome)
		}
		if op := switchTo(t, ir, node); !op.Refused || !strings.Contains(op.Outcome, "is drained") {
			t.Errorf("a failover to it: %s", op.Outcome)
		}
		if ir.checkAllInterrupted(t); round == 0 {
			ir.arm(labels)
		}
		undrainNode(t, ir, node)
		ir.checkAllInterrupted(t)
	}
	t.Log("change kind=drain", done())
}
