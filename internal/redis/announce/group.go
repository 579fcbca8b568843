// Package announce polls a group's servers and sentinels concurrently and announces promotions to
// them. Package switchover makes the decisions.
package announce

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// PollTimeout is the timeout of one poll. A frozen instance delays the entire poll by this long.
const PollTimeout = 400 * time.Millisecond

// Group holds the connections to a group's instances.
type Group struct {
	target           switchover.Target
	via              redis.Network
	sentinelPassword string
	servers          []*redis.Server
	sentinels        []*redis.SentinelClient
}

// Open returns a Group that connects to t on first use.
func Open(via redis.Network, t switchover.Target, password secret.Password) *Group {
	g := &Group{target: t, via: via, sentinelPassword: t.SentinelPassword(password.Reveal())}
	for _, m := range t.Servers {
		g.servers = append(g.servers, via.Server(m.Addr, password.Reveal()))
	}
	for _, m := range t.Sentinels {
		g.sentinels = append(g.sentinels, via.Sentinel(m.Addr, g.sentinelPassword))
	}
	return g
}

// Close closes all connections.
func (g *Group) Close() {
	for _, c := range g.servers {
		_ = c.Close()
	}
	for _, c := range g.sentinels {
		_ = c.Close()
	}
}

// Server returns the client for addr, or nil if addr is not a server of the group.
func (g *Group) Server(addr fleet.Addr) *redis.Server {
	for i, m := range g.target.Servers {
		if m.Addr == addr {
			return g.servers[i]
		}
	}
	return nil
}

// Poll polls all servers and sentinels concurrently. It changes nothing.
func (g *Group) Poll(ctx context.Context) ([]switchover.Server, []switchover.Sentinel) {
	ctx, cancel := context.WithTimeout(ctx, PollTimeout)
	defer cancel()
	servers := make([]switchover.Server, len(g.servers))
	sentinels := make([]switchover.Sentinel, len(g.sentinels))
	var all sync.WaitGroup
	for i, c := range g.servers {
		all.Go(func() {
			servers[i] = QueryServer(ctx, g.target.Servers[i], c)
			servers[i].Master = fleet.Unalias(g.target.Servers, servers[i].Master)
		})
	}
	for i, c := range g.sentinels {
		all.Go(func() {
			v, err := c.Observe(ctx, g.target.MasterName, false)
			sentinels[i] = redis.SentinelView(g.target.Sentinels[i], v, err)
			sentinels[i].Flags = health.MasterFlags(sentinels[i].Flags, g.target.Full)
		})
	}
	all.Wait()
	return servers, sentinels
}

// QueryServer returns the replication state of one server.
func QueryServer(ctx context.Context, m fleet.Member, c *redis.Server) switchover.Server {
	in, err := c.Observe(ctx)
	if err == nil && in.Loading {
		err = errors.New("it is loading its data")
	}
	in.Skipped = c.SkippedWrites(ctx, &in)
	return redis.ServerView(m, in, err)
}
