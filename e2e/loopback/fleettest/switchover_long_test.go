//go:build long

package fleettest

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
)

// switchIn is the timeout for a switchover, including coordinator restarts.
const switchIn = 2 * time.Minute

// switchAsk submits an operation and returns it once it is done.
func switchAsk(t *testing.T, s *story, kind fleet.RequestKind, edit func(*fleet.Request)) fleet.Request {
	t.Helper()
	r := operation.New(ulid.Make().String(), "test", time.Now(), kind, nil)
	r.Within = fleet.Duration(switchIn)
	edit(&r)
	putRecord(t, s.f, s.f.Keys.Request(r.ID), r)
	s.until(t, switchIn, string(kind)+" is done", isDone(t, s.f, r.ID))
	w, err := s.f.World(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%s after %s: %s", kind, time.Since(r.At).Round(time.Millisecond), w.Requests[r.ID].Outcome)
	return w.Requests[r.ID]
}

func switchTo(t *testing.T, s *story, node int) fleet.Request {
	t.Helper()
	return switchAsk(t, s, fleet.RequestFailover, func(r *fleet.Request) { r.Groups, r.To = []string{"main"}, fmt.Sprintf("n%d", node) })
}

// switchLeads switches over to node and checks that all priorities are restored, live and in the
// files.
func switchLeads(t *testing.T, s *story, node int) {
	t.Helper()
	if r := switchTo(t, s, node); r.Refused {
		t.Fatalf("to n%d: %s", node, r.Outcome)
	}
	if master := s.f.WaitServing(servingIn).Master.Node; index(t, master) != node {
		t.Fatalf("the master is on %s, and was to go to n%d", master, node)
	}
	switchPriorities(t, s, "100", "100", "100")
}

func switchPriorities(t *testing.T, s *story, want ...string) {
	t.Helper()
	s.until(t, failoverIn, fmt.Sprint("the priorities are ", want), func() bool {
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
	first := index(t, f.WaitServing(servingIn).Master.Node)
	a, b := others(first)[0], others(first)[1]
	before, done := pids(t, f, 3), application(t, f)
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
		switchLeads(t, s, node)
		if !announced.Load() {
			t.Errorf("writes resumed before n%d was announced to the sentinels", node)
		}
	}
	s.watch(nil)
	s.arm([]effect.Label{coordinator.LabelRequest, coordinator.LabelCommit, apply.LabelPriority, switchover.LabelPause, switchover.LabelAsk})
	switchLeads(t, s, first)
	s.checkAllCut(t)
	t.Log("change kind=switchover", done())
	if r := switchTo(t, s, first); r.Refused || !strings.Contains(r.Outcome, "did not move it") {
		t.Errorf("to the master itself: %s", r.Outcome)
	}
	if r := switchTo(t, s, 4); !r.Refused || !strings.Contains(r.Outcome, "no server on n4") {
		t.Errorf("to a stranger: %s", r.Outcome)
	}
	if n := changed(before, pids(t, f, 3)); n != 0 {
		t.Errorf("%d processes were started anew", n)
	}
}
