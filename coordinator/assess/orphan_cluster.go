package assess

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// orphanShards adds shard status for a cluster that is missing from the spec. Without a recorded
// layout, it lists one shard per running master, in slot order.
func orphanShards(a *fleet.Assessment, w fleet.State) {
	l := w.Groups[a.Name].Cluster
	if l == nil {
		l = reportedLayout(w, a.Name)
	}
	if len(l.Shards) == 0 {
		return
	}
	v := &view{w: w, g: fleet.GroupSpec{Name: a.Name}}
	v.buildShards(l)
	v.addShards(a)
	var served fleet.Slots
	for _, s := range a.Shards {
		served = served.With(s.Slots)
	}
	if a.Topology, a.State = fleet.Cluster, fleet.GroupDown; served.Count() == fleet.SlotCount {
		a.State = fleet.GroupDegraded
	}
}

func reportedLayout(w fleet.State, group string) *fleet.Layout {
	followers, l := map[string][]fleet.ShardMember{}, &fleet.Layout{}
	for _, node := range slices.Sorted(maps.Keys(w.Reports)) {
		for _, i := range instancesOf(w.Reports[node].Report, group) {
			if i.Redis == nil || i.Redis.Cluster == nil {
				continue
			}
			says := i.Redis.Cluster
			seat := fleet.ShardMember{Node: node, Port: i.Addr.Port, ID: says.ID}
			if followers[says.Follows] = append(followers[says.Follows], seat); len(says.Slots) > 0 {
				l.Shards = append(l.Shards, fleet.Shard{Seats: []fleet.ShardMember{seat}, Begins: says.Slots})
			}
		}
	}
	slices.SortStableFunc(l.Shards, func(a, b fleet.Shard) int { return a.Begins[0].First - b.Begins[0].First })
	for i := range l.Shards {
		s := &l.Shards[i]
		s.Number, s.Seats = i+1, append(s.Seats, followers[s.Seats[0].ID]...)
	}
	return l
}
