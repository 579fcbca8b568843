// Package sentinel is the topology in which Redis Sentinel decides who is master
// (promise sentinel-owns-master).
package sentinel

import (
	"crypto/sha1" //nolint:gosec // a stable name, not a secret: Sentinel's ids have 40 hex digits.
	"encoding/hex"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Topology is that of a group with sentinels.
type Topology struct{}

// Parts are the servers and the sentinels.
func (Topology) Parts(g fleet.GroupSpec) []fleet.Part {
	return []fleet.Part{
		{Kind: fleet.KindRedis, Nodes: g.Nodes, Port: g.Port},
		{Kind: fleet.KindSentinel, Nodes: g.Sentinel.Nodes, Port: g.Sentinel.Port},
	}
}

// Voters are the sentinels' nodes.
func (Topology) Voters(g fleet.GroupSpec) []string { return g.Sentinel.Nodes }

// FailsOver is what the sentinels do.
func (Topology) FailsOver() bool { return true }

// ID is the myid of a group's sentinel on a node. It is chosen here so
// that sentinels can be told of each other before they meet, and it is the same
// again after a lost disk, so that no ghost voter stays behind (hazards S1, S4).
func ID(groupID, node string) string {
	sum := sha1.Sum([]byte(groupID + "/" + node)) //nolint:gosec // see above
	return hex.EncodeToString(sum[:])
}

// Goal adds the sentinels' ids and how they watch the group.
func (Topology) Goal(goal *fleet.InstanceGoal, g fleet.GroupSpec, rec fleet.Group) {
	for i := range goal.Sentinels {
		m := &goal.Sentinels[i]
		m.ID = ID(rec.ID, m.Node)
		if was := rec.Adopted.Instance(m.Node, fleet.KindSentinel); was != nil {
			m.ID = was.MyID // it keeps its own
		}
	}
	goal.Shared = rec.Adopted.Sharing()
	for i, m := range goal.Servers {
		if was := rec.Adopted.Instance(m.Node, fleet.KindRedis); was != nil {
			goal.Servers[i].Alias = was.Alias
		}
	}
	monitor := g.Monitor()
	goal.Monitor = &monitor
	if m := rec.Members; m != nil && m.Monitor != nil {
		monitor.Change = m.Monitor.Change
	}
	if m := rec.Members; m != nil && m.Joining != nil && len(m.Joining.Sentinels) > 0 {
		goal.Joining = m.Joining
	}
}

// AsMade takes from a goal what the spec's part for the sentinels was.
func (Topology) AsMade(g fleet.GroupSpec, goal fleet.InstanceGoal) fleet.GroupSpec {
	if len(goal.Sentinels) > 0 {
		g.Sentinel.Nodes, g.Sentinel.Port = nil, goal.Sentinels[0].Addr.Port
		for _, m := range goal.Sentinels {
			g.Sentinel.Nodes = append(g.Sentinel.Nodes, m.Node)
		}
	}
	if goal.Monitor != nil {
		g = g.WithMonitor(*goal.Monitor)
	}
	return g
}

// WithMembers sets the servers' and the sentinels' nodes, and the quorum.
func (Topology) WithMembers(g fleet.GroupSpec, m fleet.Membership) fleet.GroupSpec {
	g.Nodes, g.Sentinel.Nodes, g.Sentinel.Quorum = slices.Clone(m.Servers), slices.Clone(m.Sentinels), m.Quorum
	return g
}
