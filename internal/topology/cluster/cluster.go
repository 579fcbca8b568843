// Package cluster is the topology of Redis Cluster: shards of one master and its replicas, whose masters vote
// when one of them fails. It says where the instances are placed, with which nodes.conf each one starts, what
// an agent tells one that runs, and how the whole is judged.
package cluster

import "github.com/redfleet/redfleet/internal/fleet"

// Topology is that of a cluster.
type Topology struct{}

// Parts are the instances that a spec can come to, a part for each port. Those that a cluster has, its layout says.
func (Topology) Parts(g fleet.GroupSpec) (parts []fleet.Part) {
	for i := range min(g.PerNode(), fleet.MostSeatsOnNode) {
		parts = append(parts, fleet.Part{Kind: fleet.KindRedis, Nodes: g.Nodes, Port: g.Port + i})
	}
	return parts
}

// Voters are all nodes: each can have a master.
func (Topology) Voters(g fleet.GroupSpec) []string { return g.Nodes }

// FailsOver is what the masters vote for.
func (Topology) FailsOver() bool { return true }

// Goal has nothing that is the same for all instances.
func (Topology) Goal(*fleet.InstanceGoal, fleet.GroupSpec, fleet.Group) {}

// AsMade goes by the goal's layout.
func (Topology) AsMade(g fleet.GroupSpec, goal fleet.InstanceGoal) fleet.GroupSpec {
	if g.Sentinel, g.OnCrash = (fleet.SentinelSpec{}), ""; goal.Cluster == nil {
		return g
	}
	return goal.Cluster.Into(g)
}

// WithMembers changes nothing: the members of a cluster are its layout.
func (Topology) WithMembers(g fleet.GroupSpec, _ fleet.Membership) fleet.GroupSpec { return g }
