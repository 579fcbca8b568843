package change

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// InUse fills in what a spec leaves to redfleet as the groups have it. After a node was taken out, or
// replaced, these are no more the sentinels that a new group on the same nodes would get, and a spec
// that names none means those that there are. named are the groups for which it names some.
func InUse(next fleet.Spec, w fleet.World, named []string) fleet.Spec {
	if w.Spec == nil {
		return next
	}
	next.Groups = slices.Clone(next.Groups)
	for i, g := range next.Groups {
		old, _ := w.Spec.Spec.Group(g.Name)
		m, inUse := w.Groups[g.Name].Members, old.Sentinel.Nodes
		if m == nil || len(m.Retired) == 0 && !m.Rebuilt || slices.Contains(named, g.Name) || g.Topology != old.Topology ||
			!fleet.SameNames(old.Nodes, g.Nodes) || len(less(inUse, g.Nodes)) > 0 {
			continue
		}
		s := &next.Groups[i].Sentinel
		if s.Quorum == fleet.Majority(len(s.Nodes)) || s.Quorum > len(inUse) {
			s.Quorum = fleet.Majority(len(inUse))
		}
		s.Nodes = inUse
	}
	return next
}

// WithSentinelsOf takes a group's sentinels over from how it is, where it is on the same nodes and names
// none itself.
func WithSentinelsOf(g, is fleet.GroupSpec) fleet.GroupSpec {
	if fleet.SameNames(is.Nodes, g.Nodes) && sentinelsByDefault(g) {
		g.Sentinel.Nodes, g.Sentinel.Quorum = is.Sentinel.Nodes, is.Sentinel.Quorum
	}
	return g
}

// sentinelsByDefault: the group has the sentinels that it gets where the spec names none.
func sentinelsByDefault(g fleet.GroupSpec) bool {
	usual := g
	usual.Sentinel.Nodes, usual.Sentinel.Quorum = nil, 0
	usual = fleet.Spec{Groups: []fleet.GroupSpec{usual}}.WithDefaults().Groups[0]
	return g.Topology == fleet.Sentinel && usual.Sentinel.Quorum == g.Sentinel.Quorum && fleet.SameNames(usual.Sentinel.Nodes, g.Sentinel.Nodes)
}
