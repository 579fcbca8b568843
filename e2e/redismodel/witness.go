package redismodel

import "github.com/redfleet/redfleet/internal/fleet"

// Witness hears of clients' commands, for those who judge a run. It must not call the World.
type Witness interface {
	// Reached: a command has come to the host of a master, which may be frozen, or hold it back.
	Reached(master fleet.Addr, args []string)
	// Wrote: a server has changed its data by it.
	Wrote(server fleet.Addr, args []string)
}

// witness tells of a message that has come to a process.
func (c *conn) witness(m message) {
	s, isServer := c.owner.body.(*server)
	if args, _ := m.([]string); c.w.opt.Witness != nil && isServer && c.protocol != awaitsHandshake && len(args) > 0 && s.master.Port == 0 {
		c.w.opt.Witness.Reached(c.owner.addr, args)
	}
}

// Names is the master that a sentinel would name to a host now; zero where that would get no answer. An empty host
// reaches all.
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
