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
	// Silent is as in Decision.
	Silent []fleet.Addr
	// Nodes is the view from which the map was computed.
	Nodes  []nodesconf.Node
	Why    string
	Locked bool
	Outage Outage
}

// Outage says whether a cluster serves its other shards while a proxy lacks some masters.
type Outage int

// Outage values.
const (
	// NoPartialOutage means that the proxy has all masters or a minority, or that the cluster is down.
	NoPartialOutage Outage = iota
	// ShardUnreachable means that the cluster has not flagged a missing master as failed. Either it soon will, or only
	// the proxy cannot reach that master.
	ShardUnreachable
	// ShardLost means that the cluster has flagged all missing masters as failed, so no other proxy can do better.
	ShardLost
)

// Cluster computes routes from the view with the highest config epoch. A replaced master redirects,
// and ClusterLeases limits the writes to a partitioned one.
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
	out, replIDs := Map{Nodes: best.Nodes}, map[fleet.Addr]string{}
	missing, failed := 0, []fleet.Addr{}
	quorate, heard := mostMastersRespond(best, f), contacts{}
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
			if missing++; n.Failed {
				failed = append(failed, n.Addr)
			}
		}
		replIDs[n.Addr] = m.ReplIDs[n.Addr]
		if s.isMaster() {
			replIDs[n.Addr] = s.ReplID
		}
		var silent []fleet.Addr
		sh.Replicas, silent = shardReplicas(best, n, f, sh.Master == fleet.Addr{}, quorate, m.Contacts, heard)
		out.Shards, out.Silent = append(out.Shards, sh), append(out.Silent, silent...)
	}
	slices.SortFunc(out.Shards, func(a, b Shard) int { return cmp.Compare(a.Slots[0].First, b.Slots[0].First) })
	if len(out.Shards) == 0 {
		out.Why = "no cluster master owns any slots"
	}
	if missing > 0 && best.Serves && len(out.Shards)-missing >= fleet.Majority(len(out.Shards)) {
		out.Outage = ShardUnreachable
		if len(failed) == missing {
			out.Outage, out.Why = ShardLost, "the master "+failed[0].String()+" has failed; the other shards are served"
		}
	}
	replaced := func(a fleet.Addr) bool { return m.ReplIDs[a] != "" && m.ReplIDs[a] != replIDs[a] }
	if m.Lineage == 0 || slices.ContainsFunc(slices.Collect(maps.Keys(m.ReplIDs)), replaced) {
		m.Lineage++
	}
	m.ReplIDs, m.Contacts = replIDs, heard
	return m, out
}

// epoch returns the highest config epoch. It grows on failover, and when a slot moves to a master with a lower epoch.
func (v View) epoch() (highest uint64) {
	for _, n := range v.Nodes {
		highest = max(highest, n.Epoch)
	}
	return highest
}
