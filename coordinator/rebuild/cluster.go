package rebuild

import "github.com/redfleet/redfleet/internal/fleet"

// layoutOf is the layout of a cluster as its record had it: that of a goal, without the addresses. It is nil for any
// other group. What was marked to leave stays so, and goes with the next `redfleet cluster scale`.
func layoutOf(newest fleet.InstanceGoal) *fleet.Layout {
	if newest.Cluster == nil {
		return nil
	}
	l := newest.Cluster.Clone()
	for _, s := range l.Shards {
		for i := range s.Seats {
			s.Seats[i].Host, s.Seats[i].Hostname = "", ""
		}
	}
	return l
}
