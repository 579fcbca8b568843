package assess

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// orphanShards adds shard status for a cluster that is missing from the spec. Without a recorded
// layout, it lists one shard per running master, in slot order.
func orphanShards(a *fleet.Assessment, state fleet.State) {
	l := state.Groups[a.Name].Cluster
	if l == nil {
		l = reportedLayout(state, a.Name)
	}
	if len(l.Shards) == 0 {
		return
	}
	v := &view{fleetState: state, g: fleet.GroupSpec{Name: a.Name}}
	v.buildShards(l)
	v.addShards(a)
	var served fleet.Slots
	for _, s := range a.Shards {
		served = served.With(s.Slots)
	}
	a.Topology = fleet.Cluster
	a.State = fleet.GroupDown
	if served.Count() == fleet.SlotCount {
		a.State = fleet.GroupDegraded
	}
}

func reportedLayout(state fleet.State, group string) *fleet.Layout {
	followers, l := map[string][]fleet.ShardMember{}, &fleet.Layout{}
	for _, node := range slices.Sorted(maps.Keys(state.Reports)) {
		for _, i := range instancesOf(state.Reports[node].Report, group) {
			if i.Redis == nil || i.Redis.Cluster == nil {
				continue
			}
			report := i.Redis.Cluster
			member := fleet.ShardMember{Node: node, Port: i.Addr.Port, ID: report.ID}
			followers[report.Follows] = append(followers[report.Follows], member)
			if len(report.Slots) > 0 {
				l.Shards = append(l.Shards, fleet.Shard{Members: []fleet.ShardMember{member}, Begins: report.Slots})
			}
		}
	}
	slices.SortStableFunc(l.Shards, func(a, b fleet.Shard) int { return a.Begins[0].First - b.Begins[0].First })
	for i := range l.Shards {
		s := &l.Shards[i]
		s.Number = i + 1
		s.Members = append(s.Members, followers[s.Members[0].ID]...)
	}
	return l
}
