package sim

import (
	"path/filepath"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/redisconf"
	"github.com/redfleet/redfleet/internal/safefile"
)

// unsynced is how old a write can be that a power loss takes: appendfsync everysec
// syncs once a second, and up to a second late.
const unsynced = 2 * time.Second

// stuck is when a node's disk took nothing; until is 0 while that lasts.
type stuck struct{ since, until time.Duration }

// syncsNothing: a node's disk is read-only from now on, or its server stands still and
// syncs nothing; or that is over.
func (c *clients) syncsNothing(node string, yes bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, now := c.stuck[node], c.w.now()
	switch {
	case !yes:
		s.until = now
	case s.since == 0 || s.until != 0:
		s = stuck{since: now}
	}
	c.stuck[node] = s
}

// cannotSync reports whether a node's disk currently accepts no writes.
func (c *clients) cannotSync(node string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stuck[node].since > 0 && c.stuck[node].until == 0
}

// lostPower: a node does not hold any more what its disk had not synced. Where no
// server of the group has power any longer, the group goes on with what the last
// master's disk has, or that of whoever is promoted in its place, as
// docs/operations/guarantees.md says: what one of the disks lost so may be lost then, also where
// another one has it. While a server lives it may not, unless that
// one came back a moment ago and cannot be promoted yet. A master that crashed does not live.
func (c *clients) lostPower(n *node) {
	within := max(unsynced, c.w.unwritten(n))
	c.mu.Lock()
	if s := c.stuck[n.name]; s.since > 0 && (s.until == 0 || c.w.now()-s.until < unsynced) {
		within += c.w.now() - s.since
	}
	for _, k := range c.safe {
		k.torn = k.torn || c.w.now()-k.at <= within
	}
	c.mu.Unlock()
	c.lost(n.name, within)
	c.tear(c.w.members())
}

// tear forgives what the disks had not synced, where none of these servers lives.
func (c *clients) tear(in []*node) {
	if slices.ContainsFunc(in, func(m *node) bool { return !c.w.isOff(m.host) && !c.w.keptBack(m) && !c.w.crashedMaster(m) }) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, k := range c.safe {
		if k.torn {
			delete(c.safe, key)
		}
	}
}

// unwritten is for how long a node's server, which is master, has written its first
// append-only file since it was synced itself. Until that is whole a start has nothing of
// what came meanwhile. A replica in that state is not to be promoted.
func (w *World) unwritten(n *node) time.Duration {
	s := w.systemd[n.host]
	if s == nil {
		return 0
	}
	server := s.find("redis-main")
	if server == nil {
		return 0
	}
	if _, master := server.Peek(); !master {
		return 0
	}
	return server.FirstAOFFor()
}

// keptBack: a node's server of group "main" runs, and cannot be promoted.
func (w *World) keptBack(n *node) bool {
	s := w.systemd[n.host]
	if s == nil {
		return false
	}
	server := s.find("redis-main")
	return server != nil && server.KeptBack()
}

// crashedMaster: a node's server of group "main" was the master, and does not run. It waits until another
// one is promoted, and follows that.
func (w *World) crashedMaster(n *node) bool {
	if s := w.systemd[n.host]; s == nil || s.find("redis-main") != nil {
		return false
	}
	b, err := safefile.Read(filepath.Join(n.folder("redis-main-6379"), "redis.conf"))
	if err != nil {
		return false
	}
	f, err := redisconf.Parse(b)
	return err == nil && len(f.Get("replicaof")) == 0
}
