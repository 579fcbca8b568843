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
func withActualMembers(state fleet.State, g fleet.GroupSpec) fleet.GroupSpec {
	rec, recorded := state.Groups[g.Name]
	if !recorded || rec.Phase != fleet.PhaseServing {
		return g
	}
	g.Topology = cmp.Or(rec.Topology, g.Topology)
	if m := rec.Members; m != nil && len(m.Servers) > 0 {
		return topology.Changed(g, *m)
	}
	for _, node := range slices.Sorted(maps.Keys(state.Goals)) {
		for _, inst := range state.Goals[node].Instances {
			if inst.GroupID != rec.ID || inst.Group != g.Name || inst.Assigned != fleet.Running || len(inst.Servers) == 0 {
				continue
			}
			m := fleet.Membership{Servers: fleet.NodesOf(inst.Servers), Sentinels: g.Sentinel.Nodes, Quorum: g.Sentinel.Quorum}
			if inst.Monitor != nil {
				m.Sentinels, m.Quorum = fleet.NodesOf(inst.Sentinels), inst.Monitor.Quorum
			}
			return topology.Changed(g, m)
		}
	}
	return g
}

// lateSentinels returns the running sentinels that lack the latest settings.
func (v *view) lateSentinels() []*member {
	return slices.DeleteFunc(live(v.sentinels), func(m *member) bool {
		instances := v.fleetState.Goals[m.node].Instances
		i := slices.IndexFunc(instances, func(i fleet.InstanceGoal) bool { return i.ID == m.id && i.Monitor != nil })
		return i < 0 || m.inst.Sentinel.Change >= instances[i].Monitor.Change && !v.hasPendingMonitorChange(*instances[i].Monitor)
	})
}

// hasPendingMonitorChange reports whether a pending operation will change the Sentinel settings. A quorum
// change that accompanies a membership change is ignored.
func (v *view) hasPendingMonitorChange(has fleet.Monitor) bool {
	if len(fleet.OpenOperations(v.fleetState, v.g.Name, fleet.OperationReshape)) == 0 {
		return false
	}
	spec := v.fleetState.Spec.Spec.WithDefaults()
	asked, _ := spec.Group(v.g.Name)
	if !fleet.SameNames(asked.Sentinel.Nodes, v.g.Sentinel.Nodes) {
		asked.Sentinel.Quorum = has.Quorum
	}
	has.Change = 0
	return asked.Monitor() != has
}
