package fleet

import (
	"cmp"
	"slices"
)

// WithShapeOf gives a group with the shape of another: who is in it, how its sentinels watch it, and
// its name in Consul's catalog.
func (g GroupSpec) WithShapeOf(other GroupSpec) GroupSpec {
	g.Topology, g.Nodes, g.Prefer, g.Service = other.Topology, other.Nodes, other.Prefer, other.Service
	g.Sentinel, g.OnCrash = other.Sentinel, other.OnCrash
	return g
}

// SameShape tells whether two groups have one shape. Who is preferred counted for the first master alone.
func (g GroupSpec) SameShape(other GroupSpec) bool {
	return g.SameMembers(other) && g.Topology == other.Topology && g.Service == other.Service &&
		g.Sentinel.Port == other.Sentinel.Port && g.Monitor() == other.Monitor()
}

// SameMembers tells whether two groups have their servers and their sentinels on the same nodes.
func (g GroupSpec) SameMembers(other GroupSpec) bool {
	return SameNames(g.Nodes, other.Nodes) && SameNames(g.Sentinel.Nodes, other.Sentinel.Nodes)
}

// Monitor is how the spec has the sentinels watch the group.
func (g GroupSpec) Monitor() Monitor {
	s := g.Sentinel
	m := Monitor{MasterName: s.MasterName, Quorum: s.Quorum, DownAfter: s.DownAfter, FailoverTimeout: s.FailoverTimeout,
		ParallelSyncs: s.ParallelSyncs, Announce: s.Announce, Open: s.Open}
	if g.OnCrash != OnCrashFailover {
		m.OnCrash = g.OnCrash
	}
	return m
}

// WithMonitor is Monitor the other way round.
func (g GroupSpec) WithMonitor(m Monitor) GroupSpec {
	s := &g.Sentinel
	s.MasterName, s.Quorum, s.DownAfter, s.FailoverTimeout = m.MasterName, m.Quorum, m.DownAfter, m.FailoverTimeout
	s.ParallelSyncs, s.Announce, s.Open = m.ParallelSyncs, m.Announce, m.Open
	g.OnCrash = cmp.Or(m.OnCrash, OnCrashFailover)
	return g
}

// Nodes are the members and those that left.
func (m Membership) Nodes() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(m.Servers, m.Sentinels, m.Retired))))
}

// Joining are the members of a group that serves which are on their way in.
type Joining struct {
	Servers []string `json:"servers,omitempty"`
	// Sentinels may be too many for those that run to be a majority, so they can start on the servers' word.
	Sentinels []string `json:"sentinels,omitempty"`
	// Await: they are the group's first ones, and do not start before the fence of each server knows of them.
	Await bool `json:"await,omitempty"`
}
