// Package herald looks at all servers and sentinels of a live group at once, and spreads
// the word of a promotion among them, as the pure package switchover decides.
package herald

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/secret"
	"github.com/redfleet/redfleet/internal/switchover"
)

// LookIn is how long one look waits for an instance; what is frozen holds up all.
const LookIn = 400 * time.Millisecond

// Target is a group to look at.
type Target struct {
	Servers, Sentinels []fleet.Member
	// MasterName is what the sentinels call it. Open: they ask for no password.
	MasterName string
	Open       bool
}

// Group has the connections to a group.
type Group struct {
	target    Target
	via       redis.Network
	word      string // the sentinels' password
	servers   []*redis.Server
	sentinels []*redis.SentinelClient
}

// Open prepares the connections; the first look makes them.
func Open(via redis.Network, t Target, password secret.Password) *Group {
	g := &Group{target: t, via: via}
	if !t.Open {
		g.word = password.Reveal()
	}
	for _, m := range t.Servers {
		g.servers = append(g.servers, via.Server(m.Addr, password.Reveal()))
	}
	for _, m := range t.Sentinels {
		g.sentinels = append(g.sentinels, via.Sentinel(m.Addr, g.word))
	}
	return g
}

// Close ends the connections.
func (g *Group) Close() {
	for _, c := range g.servers {
		_ = c.Close()
	}
	for _, c := range g.sentinels {
		_ = c.Close()
	}
}

// Server is the connection to a server of the group; nil for an address that is none's.
func (g *Group) Server(addr fleet.Addr) *redis.Server {
	for i, m := range g.target.Servers {
		if m.Addr == addr {
			return g.servers[i]
		}
	}
	return nil
}

// Look asks all of them at once. It changes nothing.
func (g *Group) Look(ctx context.Context) ([]switchover.Server, []switchover.Sentinel) {
	ctx, cancel := context.WithTimeout(ctx, LookIn)
	defer cancel()
	servers := make([]switchover.Server, len(g.servers))
	sentinels := make([]switchover.Sentinel, len(g.sentinels))
	var all sync.WaitGroup
	for i, c := range g.servers {
		all.Go(func() {
			servers[i] = Ask(ctx, g.target.Servers[i], c)
			servers[i].Master = fleet.Unalias(g.target.Servers, servers[i].Master)
		})
	}
	for i, c := range g.sentinels {
		all.Go(func() {
			sentinels[i] = switchover.Sentinel{Member: g.target.Sentinels[i]}
			v, err := c.Observe(ctx, g.target.MasterName, false)
			if err != nil {
				sentinels[i].Error = err.Error()
				return
			}
			sentinels[i].Report = v.Report
		})
	}
	all.Wait()
	return servers, sentinels
}

// Ask looks at one server.
func Ask(ctx context.Context, m fleet.Member, c *redis.Server) switchover.Server {
	in, err := c.Observe(ctx)
	switch {
	case err != nil:
		return switchover.Server{Member: m, Error: err.Error(), Gone: errors.Is(err, syscall.ECONNREFUSED)}
	case in.Loading:
		return switchover.Server{Member: m, Error: "it loads its data"}
	}
	return switchover.Server{Member: m, Ending: in.Ending, Role: in.Role, Master: in.Master, LinkUp: in.LinkUp, ReplID: in.ReplID, ReplID2: in.ReplID2,
		SecondOffset: in.SecondOffset, Offset: in.Offset, Priority: in.ReplicaPriority}
}
