package assess

import (
	"cmp"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology"
)

// withActualMembers returns g with a serving group's actual members. The spec can differ: it is written
// immediately, while the membership change may wait for a new master or a majority, or be refused.
func withActualMembers(w fleet.State, g fleet.GroupSpec) fleet.GroupSpec {
	rec, recorded := w.Groups[g.Name]
	if !recorded || rec.Phase != fleet.PhaseServing {
		return g
	}
	g.Topology = cmp.Or(rec.Topology, g.Topology)
	if m := rec.Members; m != nil && len(m.Servers) > 0 {
		return topology.Changed(g, *m)
	}
	for _, node := range slices.Sorted(maps.Keys(w.Goals)) {
		for _, inst := range w.Goals[node].Instances {
			if inst.GroupID != rec.ID || inst.Group != g.Name || inst.Assigned != fleet.Running || len(inst.Servers) == 0 {
				continue
			}
			m := fleet.Membership{Servers: nodeNames(inst.Servers), Sentinels: g.Sentinel.Nodes, Quorum: g.Sentinel.Quorum}
			if inst.Monitor != nil {
				m.Sentinels, m.Quorum = nodeNames(inst.Sentinels), inst.Monitor.Quorum
			}
			return topology.Changed(g, m)
		}
	}
	return g
}

func nodeNames(members []fleet.Member) []string {
	out := make([]string, len(members))
	for i, m := range members {
		out[i] = m.Node
	}
	return out
}
