//go:build e2e

package loss

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// lostAfter is the value that redfleet init suggests.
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
	machinetest.Check(t, ctxtime.Sleep(ctx, d))
}

// writer writes to one address every 10 ms, and records when writes were acknowledged.
type writer struct {
	mu    sync.Mutex
	acked []time.Time
}

// startWriter starts a writer that runs until the test ends.
func (s *site) startWriter(ctx context.Context, t *testing.T, n *machine.Node, port int) *writer {
	w, client := &writer{}, s.Connect(t, n, port, s.password)
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for ctxtime.Sleep(ctx, 10*time.Millisecond) == nil {
			if client.Incr(ctx, "writes").Err() == nil {
				w.mu.Lock()
				w.acked = append(w.acked, time.Now())
				w.mu.Unlock()
			}
		}
	})
	t.Cleanup(func() { stop(); _ = client.Close(); running.Wait() })
	return w
}

func (w *writer) times() []time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.acked
}

// waitWrites waits for ten more acknowledged writes.
func (w *writer) waitWrites(t *testing.T) {
	t.Helper()
	want := len(w.times()) + 10
	waittest.For(t, machinetest.FailoverLimit, "acknowledged writes", func() bool { return len(w.times()) >= want })
}

func longestGap(times []time.Time) (gap time.Duration) {
	for i := 1; i < len(times); i++ {
		gap = max(gap, times[i].Sub(times[i-1]))
	}
	return gap
}

// directClients write to every server, whatever its role.
type directClients struct {
	master   *writer
	replicas []*writer
}

func (s *site) startDirectClients(ctx context.Context, t *testing.T, master *machine.Node) directClients {
	t.Helper()
	c := directClients{master: s.startWriter(ctx, t, master, machinetest.RedisPort)}
	for _, n := range s.Others(master) {
		c.replicas = append(c.replicas, s.startWriter(ctx, t, n, machinetest.RedisPort))
	}
	c.master.waitWrites(t)
	return c
}

// promotedAt returns when a former replica first acknowledged a write, or the zero time.
func (c directClients) promotedAt() time.Time {
	for _, w := range c.replicas {
		if times := w.times(); len(times) > 0 {
			return times[0]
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
	old := c.master.times()
	return c.promotedAt().Sub(old[len(old)-1])
}
