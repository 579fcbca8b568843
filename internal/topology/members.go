package topology

import (
	"cmp"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Changed gives a group as its record says that it is since its members, or how its sentinels watch, were
// changed. One that is told how they watch has sentinels.
func Changed(g fleet.GroupSpec, m fleet.Membership) fleet.GroupSpec {
	if m.Monitor != nil {
		g = g.WithMonitor(*m.Monitor)
		g.Topology, g.Sentinel.Port = fleet.Sentinel, cmp.Or(m.SentinelPort, g.Sentinel.Port)
	}
	g.Service = cmp.Or(m.Service, g.Service)
	return Of(g.Topology).WithMembers(g, m)
}
