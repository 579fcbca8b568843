package sim

import (
	"path/filepath"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// unsynced is the maximum age of a write lost to a power failure. With appendfsync everysec, the
// sync can be a second late.
const unsynced = 2 * time.Second

// stuck is a period in which a disk persisted nothing. until is 0 while it lasts.
type stuck struct{ since, until time.Duration }

// syncsNothing starts or ends a period in which a node's disk is read-only or its server is frozen.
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

// lostPower drops a node's unsynced writes. They must survive while any promotable server has
// power, not counting a crashed master. Otherwise the group resumes from the disk of the last
// master or its successor, so a write missing from one disk may be lost even if another has it
// (docs/operations/guarantees.md).
func (c *clients) lostPower(n *node) {
	within := max(unsynced, c.w.unwritten(n))
	c.mu.Lock()
	if s := c.stuck[n.name]; s.since > 0 && (s.until == 0 || c.w.now()-s.until < unsynced) {
		within += c.w.now() - s.since
	}
	for _, k := range c.safe {
		k.truncated = k.truncated || c.w.now()-k.at <= within
	}
	c.mu.Unlock()
	c.recordLoss(n.name, within)
	c.excuseUnsynced(c.w.members())
}

// excuseUnsynced excuses the loss of unsynced writes if none of the given servers can take over.
func (c *clients) excuseUnsynced(in []*node) {
	if slices.ContainsFunc(in, func(m *node) bool { return !c.w.isOff(m.host) && !c.w.isIneligible(m) && !c.w.crashedMaster(m) }) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, k := range c.safe {
		if k.truncated {
			delete(c.safe, key)
		}
	}
}

// unwritten returns how long a node's master has been writing its first AOF after a full sync. A
// restart would lose the writes of that period. It returns 0 for a replica, which must not be
// promoted in that state.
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

// isIneligible reports whether the node's server is running but not promotable.
func (w *World) isIneligible(n *node) bool {
	s := w.systemd[n.host]
	if s == nil {
		return false
	}
	server := s.find("redis-main")
	return server != nil && server.KeptBack()
}

// crashedMaster reports whether the node's server is down and was the master. Such a server waits
// to follow its successor.
func (w *World) crashedMaster(n *node) bool {
	if s := w.systemd[n.host]; s == nil || s.find("redis-main") != nil {
		return false
	}
	b, err := safefile.Read(filepath.Join(n.instanceDir("redis-main-6379"), "redis.conf"))
	if err != nil {
		return false
	}
	f, err := redisconf.Parse(b)
	return err == nil && len(f.Get("replicaof")) == 0
}
