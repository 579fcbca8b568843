package topology

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/topology/cluster"
	"github.com/redfleet/redfleet/internal/topology/replication"
	"github.com/redfleet/redfleet/internal/topology/sentinel"
)

// Of gives the topology of a name. A spec with an unknown one is refused (fleet.Topologies).
func Of(name fleet.Topology) Topology {
	switch name {
	case fleet.Replication:
		return replication.Topology{}
	case fleet.Cluster:
		return cluster.Topology{}
	default:
		return sentinel.Topology{}
	}
}

// Has tells whether the groups of a topology have instances of a kind.
func Has(name fleet.Topology, kind fleet.Kind) bool {
	return slices.ContainsFunc(Of(name).Parts(fleet.GroupSpec{}), func(p fleet.Part) bool { return p.Kind == kind })
}
