package redismodel

import "github.com/redfleet/redfleet/internal/fleet"

// Witness observes client commands for invariant checks. It must not call the World.
type Witness interface {
	// Reached is called when a command arrives at a master's host, even if the master is frozen or
	// paused.
	Reached(master fleet.Addr, args []string)
	// Wrote is called when a command has modified a server's data.
	Wrote(server fleet.Addr, args []string)
}

// witness reports an incoming command to the Witness.
func (c *conn) witness(m message) {
	s, isServer := c.owner.body.(*server)
	if args, _ := m.([]string); c.w.opt.Witness != nil && isServer && c.protocol != awaitsHandshake && len(args) > 0 && s.master.Host == "" {
		c.w.opt.Witness.Reached(c.owner.addr, args)
	}
}

// Names returns the master address that a sentinel would report to host, or zero if the sentinel is
// unreachable. An empty host ignores partitions.
func (w *World) Names(host string, at fleet.Addr, masterName string) fleet.Addr {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.bound[at]
	if p == nil || !p.running || p.frozen() || w.path(host, at.Host).cut || w.path(at.Host, host).cut {
		return fleet.Addr{}
	}
	if s, isSentinel := p.body.(*sentinel); isSentinel && s.byName(masterName) != nil {
		return s.byName(masterName).current()
	}
	return fleet.Addr{}
}
