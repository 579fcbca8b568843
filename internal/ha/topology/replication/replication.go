// Package replication implements the topology of a master and replicas without automatic failover.
package replication

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// Topology implements the replication topology.
type Topology struct{}

// Parts returns the servers.
func (Topology) Parts(g fleet.GroupSpec) []fleet.Part {
	return []fleet.Part{{Kind: fleet.KindRedis, Nodes: g.Nodes, Port: g.Port}}
}

// Voters returns the server nodes.
func (Topology) Voters(g fleet.GroupSpec) []string { return g.Nodes }

// FailsOver returns false.
func (Topology) FailsOver() bool { return false }

// Goal has nothing to add.
func (Topology) Goal(*fleet.InstanceGoal, fleet.GroupSpec, fleet.Group) {}

// AsDeployed clears the settings of other topologies.
func (Topology) AsDeployed(g fleet.GroupSpec, _ fleet.InstanceGoal) fleet.GroupSpec {
	g.Sentinel, g.OnCrash, g.OnIsolation = fleet.SentinelSpec{}, "", ""
	return g
}

// WithMembers sets the servers' nodes.
func (Topology) WithMembers(g fleet.GroupSpec, m fleet.Membership) fleet.GroupSpec {
	g.Nodes = slices.Clone(m.Servers)
	return g
}

// Checks returns the common checks.
func (Topology) Checks(common []health.Check) []health.Check { return common }
