package sim

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Events that only the schedules of synchronous groups have.
const (
	// StopAgent keeps an agent down while its server runs.
	StopAgent Kind = "stop-agent"
	// KillProxy restarts both proxies, and ReplaceProxy also deletes their saved routes. FreezeProxy pauses the first.
	KillProxy    Kind = "kill-proxy"
	ReplaceProxy Kind = "replace-proxy"
	FreezeProxy  Kind = "freeze-proxy"
	// Publish has the clients send messages too.
	Publish Kind = "publish"
	// RejectWrites has a server fail the writes from its master.
	RejectWrites Kind = "reject-writes"
	// Overflow forces a full sync on the replicas of a server.
	Overflow   Kind = "overflow-backlog"
	RewriteAOF Kind = "rewrite-aof"
	// RaiseLevel makes the group synchronous, which then starts at the level below.
	RaiseLevel Kind = "raise-level"
	// Upgrade changes the engine's version.
	Upgrade Kind = "upgrade"
)

func (s Schedule) firstLevel() fleet.Durability {
	if s.has(RaiseLevel) {
		return fleet.Acknowledged
	}
	return fleet.Synchronous
}

func (w *World) raiseLevel() command {
	return w.applyEdit(func(g *fleet.GroupSpec) { g.Durability = fleet.Synchronous })
}

// admits keeps the faults within what the level tolerates: one faulty disk at a time, in a group that has formed. A nil
// checker admits all.
func (c *synchronousChecker) admits(e Event, self *process) bool {
	switch {
	case c == nil:
		return true
	case e.Kind == CopyDisk, e.Kind == Rollback:
		return c.formed.Load() || c.w.verifyProblem() == ""
	case !slices.Contains(slices.Concat(wipes(), diskRollbacks()), e.Kind):
		return true
	}
	n := c.w.nodeOf(e, self)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.damaged == nil && c.formed.Load() {
		c.damaged = n
	}
	return c.damaged == n
}

func (w *World) hitSynchronous(e Event, n *node) (undo func(), happened bool) {
	switch server := w.synchronous.server(n); {
	case e.Kind == StopAgent:
		w.stopAgent(n)
		return func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.hostOf(n.host).daemonsStopped = false
		}, true
	case e.Kind == Publish:
		w.synchronous.publishers.Add(1)
		return func() { w.synchronous.publishers.Add(-1) }, true
	case e.Kind == KillProxy, e.Kind == ReplaceProxy, e.Kind == FreezeProxy:
		return w.hitProxies(e.Kind)
	case server == nil:
		return nil, false
	case e.Kind == RejectWrites:
		server.Reject(true)
		return func() { server.Reject(false) }, true
	case e.Kind == Overflow:
		server.Overflow()
	default:
		server.RewriteAOF()
	}
	return nil, true
}

func (w *World) hitProxies(kind Kind) (undo func(), happened bool) {
	for _, pr := range w.proxies {
		for _, p := range w.running(pr.name) {
			if happened = true; kind == FreezeProxy {
				p.freeze()
				return p.resume, true
			}
			if p.kill(); kind == ReplaceProxy {
				pr.known.Store(nil)
			}
		}
	}
	return nil, happened
}
