package fleet

import (
	"cmp"
	"slices"
)

// SameShape reports whether two groups have the same shape. It ignores Prefer, which affects only
// the initial master.
func (g GroupSpec) SameShape(other GroupSpec) bool {
	return g.SameMembers(other) && g.Topology == other.Topology && g.Service == other.Service &&
		g.Sentinel.Port == other.Sentinel.Port && g.Monitor() == other.Monitor()
}

// SameMembers reports whether two groups have their servers and sentinels on the same nodes.
func (g GroupSpec) SameMembers(other GroupSpec) bool {
	return SameNames(g.Nodes, other.Nodes) && SameNames(g.Sentinel.Nodes, other.Sentinel.Nodes)
}

// Monitor returns the group's Sentinel settings. It runs in the leader's loop, so it and WithMonitor avoid reflection.
// Tests hold both to ShapeKeys.
func (g GroupSpec) Monitor() Monitor {
	s := g.Sentinel
	m := Monitor{MasterName: s.MasterName, Quorum: s.Quorum, DownAfter: s.DownAfter, FailoverTimeout: s.FailoverTimeout,
		ParallelSyncs: s.ParallelSyncs, Announce: s.Announce, Open: s.Open, Closing: s.Closing, LostAfter: s.LostAfter,
		OnReplicaError: g.OnReplicaError, OnSlowDisk: g.OnSlowDisk, OnIsolation: g.OnIsolation}
	if g.OnCrash != OnCrashFailover {
		m.OnCrash = g.OnCrash
	}
	return m
}

// WithMonitor returns g with the Sentinel settings of m.
func (g GroupSpec) WithMonitor(m Monitor) GroupSpec {
	s := &g.Sentinel
	s.MasterName = m.MasterName
	s.Quorum = m.Quorum
	s.DownAfter = m.DownAfter
	s.FailoverTimeout = m.FailoverTimeout
	s.ParallelSyncs, s.Announce, s.Open, s.LostAfter = m.ParallelSyncs, m.Announce, m.Open, m.LostAfter
	s.Closing = m.Closing
	g.OnCrash = cmp.Or(m.OnCrash, OnCrashFailover)
	g.OnReplicaError, g.OnSlowDisk, g.OnIsolation = m.OnReplicaError, m.OnSlowDisk, m.OnIsolation
	return g
}

// Nodes returns the current and retired members, sorted.
func (m Membership) Nodes() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(m.Servers, m.Sentinels, m.Retired))))
}

// Joining lists the members being added to a serving group.
type Joining struct {
	Servers []string `json:"servers,omitempty"`
	// Sentinels may start from the servers' reported roles, because the running sentinels may not
	// be a majority.
	Sentinels []string `json:"sentinels,omitempty"`
	// Await is set for a group's first sentinels, which must not start until every server's fence
	// knows them.
	Await bool `json:"await,omitempty"`
}

// SameSize reports whether two clusters agree on their SizeKeys.
func (g GroupSpec) SameSize(other GroupSpec) bool {
	return SameNames(g.Nodes, other.Nodes) && g.Shards == other.Shards && g.Copies() == other.Copies() && g.Instances == other.Instances
}

const (
	// MaxRecordBytes is the largest record that fits one Consul transaction of 512 KiB, in base64 and with its checks.
	MaxRecordBytes = 376 << 10
	// MaxUsersBytes limits a group's users, as JSON. A change of users writes up to four copies in one transaction,
	// along with the passwords.
	MaxUsersBytes = 64 << 10
)
