package routing

import (
	"cmp"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
)

// View is a server's latest view of its cluster.
type View struct {
	PollResult
	nodesconf.View
	// Serves is false if the server reports the cluster as down.
	Serves bool
}

// Shard is a master and its readable replicas. Master is zero if it is unavailable.
type Shard struct {
	Master   fleet.Addr
	Replicas []fleet.Addr
	Slots    fleet.Slots
}

// Map is a proxy's routing table for a cluster.
type Map struct {
	// Shards is sorted by first slot. Members includes instances without slots.
	Shards  []Shard
	Members []fleet.Addr
	Why     string
	Locked  bool
}

// Cluster computes routes from the view with the highest config epoch. No lease is needed: a
// partitioned master stops serving, and a replaced master redirects.
func Cluster(m Memory, f Facts, views []View) (Memory, Map) {
	answered := slices.DeleteFunc(slices.Clone(views), func(v View) bool { return !v.ok() })
	if len(answered) == 0 {
		out := Map{Why: "no cluster server is responding"}
		if i := slices.IndexFunc(views, func(v View) bool { return v.Error != "" }); i >= 0 {
			out.Why += ": " + views[i].Error
		}
		out.Locked = slices.ContainsFunc(views, func(v View) bool { return v.Locked })
		return m, out
	}
	rank := map[bool]int{false: 0, true: 1}
	best := slices.MaxFunc(answered, func(a, b View) int {
		return cmp.Or(cmp.Compare(a.epoch(), b.epoch()), rank[a.Serves]-rank[b.Serves], a.SentAt.Compare(b.SentAt))
	})
	out, replIDs := Map{}, map[fleet.Addr]string{}
	for _, n := range best.Nodes {
		if n.Handshake || n.NoAddr {
			continue
		}
		out.Members = append(out.Members, n.Addr)
		if n.Replica || len(n.Slots) == 0 {
			continue
		}
		sh, s := Shard{Master: n.Addr, Slots: n.Slots}, f.server(n.Addr)
		if n.Failed || s.Error != "" {
			sh.Master = fleet.Addr{}
			out.Why = cmp.Or(s.Error, "the master "+n.Addr.String()+" has failed")
			out.Locked = s.Locked
		}
		replIDs[n.Addr] = m.ReplIDs[n.Addr]
		if s.isMaster() {
			replIDs[n.Addr] = s.ReplID
		}
		sh.Replicas = replicasOf(best, n, f, sh.Master == fleet.Addr{})
		out.Shards = append(out.Shards, sh)
	}
	slices.SortFunc(out.Shards, func(a, b Shard) int { return cmp.Compare(a.Slots[0].First, b.Slots[0].First) })
	if len(out.Shards) == 0 {
		out.Why = "no cluster master owns any slots"
	}
	replaced := func(a fleet.Addr) bool { return m.ReplIDs[a] != "" && m.ReplIDs[a] != replIDs[a] }
	if m.Lineage == 0 || slices.ContainsFunc(slices.Collect(maps.Keys(m.ReplIDs)), replaced) {
		m.Lineage++
	}
	m.ReplIDs = replIDs
	return m, out
}

func replicasOf(v View, master nodesconf.Node, f Facts, headless bool) (replicas []fleet.Addr) {
	for _, n := range v.Nodes {
		s := f.server(n.Addr)
		if n.Follows == master.ID && readable(s) && s.Follows == master.Addr && (s.LinkUp || headless && s.Offset > 1) {
			replicas = append(replicas, n.Addr)
		}
	}
	slices.SortFunc(replicas, func(a, b fleet.Addr) int { return cmp.Compare(a.String(), b.String()) })
	return replicas
}

// epoch returns the highest config epoch. It grows on failover, and when a slot moves to a master with a lower epoch.
func (v View) epoch() (highest uint64) {
	for _, n := range v.Nodes {
		highest = max(highest, n.Epoch)
	}
	return highest
}
