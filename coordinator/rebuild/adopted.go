package rebuild

import (
	"cmp"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// adoption rebuilds a group's adoption record from the goals, or returns nil. The record preserves
// the locations of unmoved instances and the sentinels' original IDs.
func adoption(goals []fleet.Goal, group string) *fleet.Adoption {
	var a fleet.Adoption
	for _, goal := range goals {
		for i := range goal.Instances {
			g := &goal.Instances[i]
			if g.Group != group || g.Adopted == nil {
				continue
			}
			was := fleet.AdoptedInstance{Node: goal.Node, Kind: g.Kind, Addr: g.Addr, From: *g.Adopted}
			if m, ok := g.SentinelOn(goal.Node); ok && g.Kind == fleet.KindSentinel {
				was.MyID = m.ID
			}
			if m, ok := g.Server(goal.Node); ok && g.Kind == fleet.KindRedis {
				was.Alias = m.Alias
			}
			if g.Cluster != nil {
				was.MyID = g.Cluster.ID
			}
			if progress(g.Shared) > progress(a.Shared) {
				a.Shared = g.Shared
			}
			a.Instances = append(a.Instances, was)
		}
	}
	if len(a.Instances) == 0 {
		return nil
	}
	slices.SortStableFunc(a.Instances, func(x, y fleet.AdoptedInstance) int {
		return cmp.Or(cmp.Compare(x.Node, y.Node), cmp.Compare(x.Kind, y.Kind))
	})
	return &a
}

// progress ranks how far a group is in leaving shared sentinels. A step in any node's goal may have
// been carried out.
func progress(s *fleet.Shared) int {
	if s == nil {
		return -1
	}
	return len(s.Joined) + len(s.Left)
}
