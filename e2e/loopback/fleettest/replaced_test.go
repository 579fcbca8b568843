//go:build integration || long

package fleettest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestReplacedMasterIsTold checks that an agent demotes its replaced master and writes an event
// with the reason. With a local sentinel, the master must lose its Consul tag first.
func TestReplacedMasterIsTold(t *testing.T) {
	t.Parallel()
	t.Run("a sentinel beside it", func(t *testing.T) {
		t.Parallel()
		replaced(t, 3, nil, (*Fleet).untagged)
	})
	t.Run("none beside it", func(t *testing.T) {
		t.Parallel()
		replaced(t, 4, func(g *fleet.GroupSpec) { g.Prefer, g.Sentinel.Nodes = "n1", []string{"n2", "n3", "n4"} },
			func(*Fleet, int) effect.Hook { return nil })
	})
}

func replaced(t *testing.T, nodes int, edit func(*fleet.GroupSpec), hook func(f *Fleet, node int) effect.Hook) {
	t.Helper()
	_, addr := StandIn(t)
	f := New(t, &nets, addr)
	f.Apply(fleet.SpecRecord{Spec: f.Spec(nodes, edit)})
	f.StartCoordinator(1, nil)
	for i := range nodes {
		f.StartAgent(i+1, func(o *agent.Options) { o.Hook = hook(f, i+1) })
	}
	old := index(t, f.WaitServing(servingIn).Master.Node)
	eventually(t, failoverIn, "SENTINEL FAILOVER is taken", func() bool { return f.Sentinel(old%3+1).Failover(t.Context(), "main") == nil })
	eventually(t, failoverIn, "the old master is a replica", func() bool {
		r, err := f.Redis(old).Role(t.Context())
		return err == nil && r.Role == fleet.RoleReplica
	})
	told := fmt.Sprintf("on n%d is replica, was master: most sentinels had replaced it", old)
	eventually(t, failoverIn, told, func() bool { return strings.Contains(toldEvents(t, f), told) })
}
