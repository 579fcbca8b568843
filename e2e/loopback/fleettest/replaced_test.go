//go:build integration || long

package fleettest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/waittest"
)

// TestReplacedMasterIsTold checks that an agent demotes its replaced master and writes an event
// with the reason. With a local sentinel, the master must lose its Consul tag first.
func TestReplacedMasterIsTold(t *testing.T) {
	t.Parallel()
	t.Run("a sentinel beside it", func(t *testing.T) {
		t.Parallel()
		replaced(t, 3, true, nil, (*Fleet).untagged)
	})
	t.Run("by the new master's agent", func(t *testing.T) {
		t.Parallel()
		replaced(t, 3, false, nil, nil)
	})
	t.Run("none beside it", func(t *testing.T) {
		t.Parallel()
		replaced(t, 4, true, func(g *fleet.GroupSpec) { g.Prefer, g.Sentinel.Nodes = "n1", []string{"n2", "n3", "n4"} }, nil)
	})
}

// replaced lets only the old master's agent demote it if own is set, and only the other agents otherwise.
func replaced(t *testing.T, nodes int, own bool, edit func(*fleet.GroupSpec), hook func(f *Fleet, node int) effect.Hook) {
	t.Helper()
	_, addr := StandIn(t)
	f := New(t, &nets, addr)
	f.Apply(fleet.SpecRecord{Spec: f.Spec(nodes, edit)})
	f.StartCoordinator(1, nil)
	var oldMaster atomic.Int64
	for node := 1; node <= nodes; node++ {
		f.StartAgent(node, func(o *agent.Options) {
			o.Hook = func(ctx context.Context, l effect.Label, at effect.Point) error {
				if l == agent.LabelDepose && own != (int64(node) == oldMaster.Load()) {
					return errors.New("the test leaves the demotion to another agent")
				}
				if hook == nil {
					return nil
				}
				return hook(f, node)(ctx, l, at)
			}
		})
	}
	old := index(t, f.WaitServing(servingIn).Master.Node)
	oldMaster.Store(int64(old))
	waittest.For(t, failoverIn, "SENTINEL FAILOVER is taken", func() bool { return f.Sentinel(old%3+1).Failover(t.Context(), "main") == nil })
	waittest.For(t, failoverIn, "the old master is a replica", func() bool {
		r, err := f.Redis(old).Role(t.Context())
		return err == nil && r.Role == fleet.RoleReplica
	})
	told := fmt.Sprintf("on n%d is replica, was master: most sentinels had replaced it", old)
	if !own {
		told = fmt.Sprintf("demoted the old master on n%d", old)
	}
	waittest.For(t, failoverIn, told, func() bool { return strings.Contains(toldEvents(t, f), told) })
}
