//go:build long

package fleettest

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
)

func drainAsk(t *testing.T, s *story, kind fleet.RequestKind, node int) fleet.Request {
	t.Helper()
	return switchAsk(t, s, kind, func(r *fleet.Request) { r.Node = fmt.Sprintf("n%d", node) })
}

// drainNode drains a node, kills its instances like a reboot, and checks that it returns as a
// replica with priority 0.
func drainNode(t *testing.T, s *story, node int) {
	t.Helper()
	if r := drainAsk(t, s, fleet.RequestDrain, node); r.Refused {
		t.Fatal(r.Outcome)
	}
	if role, err := s.f.Redis(node).Role(t.Context()); err != nil || role.Role != fleet.RoleReplica {
		t.Fatalf("n%d may go down, and its server is %+v (%v)", node, role, err)
	}
	starts := serverStarts(t, s.f, node)
	signal(t, s.f, node, fleet.KindRedis, syscall.SIGKILL)
	signal(t, s.f, node, fleet.KindSentinel, syscall.SIGKILL)
	s.until(t, servingIn, "it is back", func() bool {
		in, err := s.f.Redis(node).Observe(t.Context())
		return err == nil && in.LinkUp && serverStarts(t, s.f, node) > starts
	})
	if a := s.f.WaitServing(servingIn); !slices.Equal(a.Drained, []string{fmt.Sprintf("n%d", node)}) {
		t.Errorf("drained are %v", a.Drained)
	}
	want := []string{"100", "100", "100"}
	want[node-1] = "0"
	switchPriorities(t, s, want...)
}

func drainEnd(t *testing.T, s *story, node int) {
	t.Helper()
	if r := drainAsk(t, s, fleet.RequestUndrain, node); r.Refused {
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
	first := index(t, f.WaitServing(servingIn).Master.Node)
	done := application(t, f)
	labels := []effect.Label{coordinator.LabelRequest, coordinator.LabelCommit, apply.LabelPriority}
	s.arm(labels, newCut(switchover.LabelDemote, effect.Before)) // an agent then demotes the old master
	for _, node := range append([]int{first}, others(first)...) {
		drainNode(t, s, node)
		if r := drainAsk(t, s, fleet.RequestDrain, node%3+1); !r.Refused || !strings.Contains(r.Outcome, "1 of 3 sentinels would be left") {
			t.Errorf("a second node: %s", r.Outcome)
		}
		if r := switchTo(t, s, node); !r.Refused || !strings.Contains(r.Outcome, "is drained") {
			t.Errorf("a failover to it: %s", r.Outcome)
		}
		if node == first {
			s.checkAllCut(t)
			s.arm(labels)
		}
		drainEnd(t, s, node)
		s.checkAllCut(t)
	}
	t.Log("change kind=drain", done())
}
