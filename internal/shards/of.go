package shards

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Of are the servers that a fleet's goals have run for a group.
func Of(w fleet.World, group, password string) Servers {
	s := Servers{Password: password, Cluster: w.Cluster(group) != nil, Own: w.Groups[group].Roster.Own}
	for _, node := range slices.Sorted(maps.Keys(w.Goals)) {
		for _, g := range w.Goals[node].Instances {
			if g.Group == group && g.Kind == fleet.KindRedis && g.Assigned == fleet.Running {
				s.Addrs = append(s.Addrs, g.Addr)
			}
		}
	}
	return s
}
