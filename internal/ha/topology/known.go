package topology

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
	"github.com/redfleet/redfleet/internal/ha/topology/replication"
	"github.com/redfleet/redfleet/internal/ha/topology/sentinel"
)

// Of returns the named topology. Spec validation rejects unknown names (fleet.Topologies).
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

// Has reports whether a topology has instances of the given kind.
func Has(name fleet.Topology, kind fleet.Kind) bool {
	return slices.ContainsFunc(Of(name).Parts(fleet.GroupSpec{}), func(p fleet.Part) bool { return p.Kind == kind })
}
