//go:build e2e

package loss

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// lostAfter is a value for nodes in one data center.
const lostAfter = `lost_after = "600ms"`

// site is a group on three nodes. app, if set, is an application host with a proxy.
type site struct {
	*machinetest.Fleet
	app      *machine.Node
	password string
}

func newSite(ctx context.Context, t *testing.T, withProxy bool) *site {
	t.Helper()
	o := machinetest.Options{Nodes: 3}
	if withProxy {
		o.Nodes++
	}
	s := &site{Fleet: machinetest.New(ctx, t, o)}
	s.Install(ctx, t)
	if withProxy {
		s.app, s.Nodes = s.Nodes[3], s.Nodes[:3]
	}
	s.Join(ctx, t)
	s.apply(ctx, t, lostAfter)
	s.password = s.Password(ctx, t)
	if withProxy {
		machinetest.Run(ctx, t, s.app, "redfleet", "join", "--proxy", "--fleet", machinetest.FleetName)
	}
	return s
}

// apply applies the spec with one more line in [group.sentinel].
func (s *site) apply(ctx context.Context, t *testing.T, line string) {
	t.Helper()
	s.Apply(ctx, t, s.Spec(line), "--yes")
	s.WaitServing(ctx, t)
}

// waitWatched returns the master once the group is healthy and the sentinels of both other nodes have its heartbeats.
func (s *site) waitWatched(ctx context.Context, t *testing.T) *machine.Node {
	t.Helper()
	s.WaitServing(ctx, t)
	master := s.WaitSettled(ctx, t, s.password)
	for _, n := range s.Others(master) {
		sentinel := s.Connect(t, n, machinetest.SentinelPort, s.password)
		waittest.For(t, waittest.Limit, "heartbeats on "+n.Name, func() bool {
			return strings.Contains(sentinel.ClientList(ctx).Val(), "name=redfleet-heartbeat-")
		})
	}
	sleep(ctx, t, time.Second) // the deputy polls less often until it has seen one
	return master
}

func sleep(ctx context.Context, t *testing.T, d time.Duration) {
	t.Helper()
	errtest.Must(t, ctxtime.Sleep(ctx, d))
}

// startWriter writes to one address every 10 ms until the test ends.
func (s *site) startWriter(t *testing.T, n *machine.Node, port int) *writetest.Writer {
	return writetest.Start(t, writetest.Unique(), 10*time.Millisecond, writetest.Set(s.Connect(t, n, port, s.password)))
}

// directClients write to every server, whatever its role.
type directClients struct {
	master   *writetest.Writer
	replicas []*writetest.Writer
}

func (s *site) startDirectClients(t *testing.T, master *machine.Node) directClients {
	t.Helper()
	c := directClients{master: s.startWriter(t, master, machinetest.RedisPort)}
	for _, n := range s.Others(master) {
		c.replicas = append(c.replicas, s.startWriter(t, n, machinetest.RedisPort))
	}
	c.master.WaitMoreWithin(t, machinetest.FailoverLimit, 10)
	return c
}

// promotedAt returns when a former replica first acknowledged a write, or the zero time.
func (c directClients) promotedAt() time.Time {
	for _, w := range c.replicas {
		if writes := w.Acknowledged(); len(writes) > 0 {
			return writes[0].At
		}
	}
	return time.Time{}
}

func (c directClients) waitPromotion(t *testing.T) {
	t.Helper()
	waittest.For(t, machinetest.FailoverLimit, "a promotion", func() bool { return !c.promotedAt().IsZero() })
}

// outage returns the time from the old master's last write to the new one's first. It is negative if they overlap.
func (c directClients) outage() time.Duration {
	old := c.master.Acknowledged()
	return c.promotedAt().Sub(old[len(old)-1].At)
}
