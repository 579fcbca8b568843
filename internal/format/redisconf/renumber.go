package redisconf

import (
	"slices"
	"strconv"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Master returns the replicaof address or, for a sentinel, the monitored address. It is zero if
// there is none.
func (f *File) Master(g *fleet.InstanceGoal) (master fleet.Addr) {
	if g.Kind == fleet.KindSentinel {
		for _, l := range f.linesOf(key{"sentinel monitor", g.Monitor.MasterName}) {
			master = addressAt(l.args, 1)
		}
		return master
	}
	for _, args := range f.Get("replicaof") {
		master = addressAt(args, 0)
	}
	return master
}

// AnnouncesOther reports whether a redis.conf was written for a different host.
func (f *File) AnnouncesOther(host string) bool {
	return slices.ContainsFunc(f.Get("replica-announce-ip"), func(args []string) bool { return len(args) == 1 && fleet.Host(args[0]) != host })
}

func addressAt(args []string, i int) fleet.Addr {
	if len(args) < i+2 {
		return fleet.Addr{}
	}
	addr, _ := parseAddress(args[i], args[i+1]) // zero if invalid
	return addr
}

// Renumber writes g's addresses into the file. If the master is at from, its new address is to. A
// sentinel keeps its ID and epochs (promise sentinel-state-kept). Renumber is idempotent.
func (f *File) Renumber(g *fleet.InstanceGoal, from, to fleet.Addr) {
	master := f.Master(g)
	if master == (fleet.Addr{}) {
		return
	}
	if master == from {
		master = to
	}
	if g.Kind != fleet.KindSentinel {
		f.Set("replicaof", master.Host, strconv.Itoa(master.Port))
		return
	}
	name := g.Monitor.MasterName
	at := func(directive string, addr fleet.Addr, rest ...string) line {
		return newLine(directive, append([]string{name, addr.Host, strconv.Itoa(addr.Port)}, rest...))
	}
	set := func(directive string, lines ...line) {
		f.replace(func(l line) bool { return l.key() == key{directive, name} }, lines)
	}
	var replicas, peers []line
	for _, m := range g.Servers {
		if m.Addr != master {
			replicas = append(replicas, at("sentinel known-replica", m.Addr))
		}
	}
	for _, l := range f.linesOf(key{"sentinel known-sentinel", name}) {
		// Keep a departed sentinel as a voter until all forget it, unless a member now has its
		// address.
		if !slices.ContainsFunc(g.Sentinels, func(m fleet.Member) bool { return m.Addr == addressAt(l.args, 1) || slices.Contains(l.args, m.ID) }) {
			peers = append(peers, l)
		}
	}
	for _, m := range g.Sentinels {
		if m.Addr != g.Addr {
			peers = append(peers, at("sentinel known-sentinel", m.Addr, m.ID))
		}
	}
	monitors := f.linesOf(key{"sentinel monitor", name})
	set("sentinel monitor", at("sentinel monitor", master, monitors[len(monitors)-1].args[3:]...))
	set("sentinel known-replica", replicas...)
	set("sentinel known-sentinel", peers...)
	f.Set("sentinel announce-ip", g.Addr.Host)
}
