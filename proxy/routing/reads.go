package routing

import (
	"cmp"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
)

// A replica that is cut off from its group serves ever older data, and reports its link as up until repl-timeout. The
// proxy therefore records each server's last contact with the group's master, and stops reading from a replica after
// fleet.MaxReplicaSilence. While a majority confirms that there is no master, no newer data can exist, so that time
// does not count.

// contacts holds when each server was last known to lack no write of its group.
type contacts map[fleet.Addr]time.Time

// masterView is what a proxy knows about the master of one shard.
type masterView struct {
	// master is the master according to the group, or zero if the group's answer is unknown.
	master Server
	// absent is set if a majority confirms that there is no master.
	absent bool
	// isolated is the address of a master that the rest of the group may have replaced, or zero.
	isolated fleet.Addr
}

// lastContact returns a replica's last contact with its group, given the one that was known before.
func (mv masterView) lastContact(s Server, before time.Time) time.Time {
	known := mv.master.Addr != fleet.Addr{}
	if !s.ok() || known && s.Follows != mv.master.Addr || s.Follows == mv.isolated {
		return before
	}
	if s.LinkUp {
		before = latest(before, s.SentAt.Add(-s.LinkIdle))
	}
	// A master that is idle or busy may send nothing.
	if mv.master.isMaster() && s.ReplID == mv.master.ReplID && s.Offset >= mv.master.Offset {
		before = latest(before, mv.master.SentAt)
	}
	return before
}

// recent returns the candidates that may serve reads, and stores their contacts in next. Only a poll of the replica
// makes its contact older, so a pause of the proxy drops none.
func (mv masterView) recent(f Facts, candidates []Server, next contacts) (recent, silent []fleet.Addr) {
	for _, s := range candidates {
		exempt := f.ServeStale || s.Standby || mv.absent && next[s.Addr].IsZero()
		if !exempt && s.SentAt.Sub(next[s.Addr]) >= fleet.MaxReplicaSilence {
			silent = append(silent, s.Addr)
			continue
		}
		if recent = append(recent, s.Addr); mv.absent {
			next[s.Addr] = s.SentAt
		}
	}
	if mv.absent && len(recent) == 0 {
		return silent, nil
	}
	return recent, silent
}

// observe stores the contacts of a shard's servers in next.
func (mv masterView) observe(servers []Server, before, next contacts) {
	for _, s := range servers {
		if next[s.Addr] = mv.lastContact(s, before[s.Addr]); s.Addr == mv.master.Addr && s.isMaster() {
			next[s.Addr] = s.SentAt
		}
	}
}

func readable(s Server) bool {
	return s.ok() && s.Role == fleet.RoleReplica && !s.Loading && !s.RefusesReads
}

// hasSynced reports whether a replica has ever received data from a master.
func hasSynced(s Server) bool { return s.Offset > 1 }

// decideReads chooses the replicas of a group with one master, which the majority has named unless named is zero.
func decideReads(m Memory, f Facts, named fleet.Addr, d Decision) (Memory, Decision) {
	mv := masterView{master: f.server(named), absent: f.confirmsNoMaster(named)}
	if named == (fleet.Addr{}) {
		mv.isolated = f.minorityMaster()
	}
	next := contacts{}
	mv.observe(f.Servers, m.Contacts, next)
	var candidates []Server
	for _, s := range f.Servers {
		if next[s.Addr].IsZero() {
			next[s.Addr] = f.linkLostAt(s)
		}
		followsMaster := s.LinkUp && s.Follows == named
		if readable(s) && (followsMaster || d.Why != "" && hasSynced(s)) {
			candidates = append(candidates, s)
		}
	}
	f.ServeStale = f.ServeStale || len(f.Sentinels) == 0 // nothing can replace the master, or confirm its absence
	d.Replicas, d.Silent = mv.recent(f, candidates, next)
	m.Contacts = next
	return m, d
}

// confirmsNoMaster reports whether the master that most sentinels name is silent to them, or cannot take writes.
func (f Facts) confirmsNoMaster(named fleet.Addr) bool {
	s := f.server(named)
	if s.ok() && (s.Loading || s.Role != fleet.RoleMaster) {
		return true
	}
	// A firewall can refuse connections too, so that counts only if a sentinel's own view cannot be read.
	missesIt := func(v Sentinel) bool { return v.Silence > minSilence || v.DownAfter == 0 && s.ConnRefused }
	return !f.majoritySince(named, missesIt).IsZero()
}

// minorityMaster returns a master that is on the proxy's side of a partition, if enough sentinels and a server are on
// the other side to replace it. A process that refuses connections is not running, and replaces nothing.
func (f Facts) minorityMaster() fleet.Addr {
	unreachable := func(r PollResult) bool { return r.Error != "" && !r.ConnRefused && !r.Locked }
	voters := 0
	for _, s := range f.Sentinels {
		if unreachable(s.PollResult) {
			voters++
		}
	}
	successor := slices.ContainsFunc(f.Servers, func(s Server) bool { return unreachable(s.PollResult) })
	if i := slices.IndexFunc(f.Servers, Server.isMaster); i >= 0 && successor && voters >= fleet.Majority(len(f.Sentinels)) {
		return f.Servers[i].Addr
	}
	return fleet.Addr{}
}

// linkLostAt returns the last contact of a replica whose link was already down when the proxy first saw it, or zero.
// The link's downtime omits the silence before a timeout, so it takes a sentinel that has timed the same master.
func (f Facts) linkLostAt(s Server) (at time.Time) {
	if !s.ok() || s.LinkUp || s.LinkDownFor < 0 {
		return at
	}
	for _, sentinel := range f.Sentinels {
		if sentinel.vote() == s.Follows && sentinel.Silence > 0 {
			at = latest(at, s.SentAt.Add(-max(s.LinkDownFor, sentinel.Silence)))
		}
	}
	return at
}

// shardReplicas returns the replicas of a cluster's master that may serve reads, and those that are dropped for their
// silence. headless means that the master is unavailable, and quorate that most masters respond.
func shardReplicas(
	v View, master nodesconf.Node, f Facts, headless, quorate bool, before, next contacts,
) (replicas, silent []fleet.Addr) {
	mv := masterView{master: f.server(master.Addr)}
	mv.absent = quorate && (master.Failed || mv.master.ok() && mv.master.Loading)
	servers, candidates := []Server{mv.master}, []Server{}
	for _, n := range v.Nodes {
		if n.Follows != master.ID {
			continue
		}
		s := f.server(n.Addr)
		servers = append(servers, s)
		if readable(s) && s.Follows == master.Addr && (s.LinkUp || headless && hasSynced(s)) {
			candidates = append(candidates, s)
		}
	}
	slices.SortFunc(candidates, func(a, b Server) int { return cmp.Compare(a.Addr.String(), b.Addr.String()) })
	mv.observe(servers, before, next)
	return mv.recent(f, candidates, next)
}

// mostMastersRespond reports whether the proxy reaches a majority of the masters in a view.
func mostMastersRespond(v View, f Facts) bool {
	masters, responding := 0, 0
	for _, n := range v.Nodes {
		if n.Replica || len(n.Slots) == 0 {
			continue
		}
		if masters++; f.server(n.Addr).ok() {
			responding++
		}
	}
	return responding >= fleet.Majority(masters)
}
