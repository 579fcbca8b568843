package topology

import (
	"cmp"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Changed returns g with the membership and Sentinel settings recorded in m. A group with monitor
// settings has the sentinel topology.
func Changed(g fleet.GroupSpec, m fleet.Membership) fleet.GroupSpec {
	if m.Monitor != nil {
		g = g.WithMonitor(*m.Monitor)
		g.Topology, g.Sentinel.Port = fleet.Sentinel, cmp.Or(m.SentinelPort, g.Sentinel.Port)
	}
	g.Service = cmp.Or(m.Service, g.Service)
	return Of(g.Topology).WithMembers(g, m)
}
