package specdiff

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// InUse replaces the default sentinels in next with those in use, which differ after a node was
// removed or replaced. It skips the groups in named, which list their sentinels explicitly.
func InUse(next fleet.Spec, state fleet.State, named []string) fleet.Spec {
	if state.Spec == nil {
		return next
	}
	next.Groups = slices.Clone(next.Groups)
	for i, g := range next.Groups {
		old, _ := state.Spec.Spec.Group(g.Name)
		m, inUse := state.Groups[g.Name].Members, old.Sentinel.Nodes
		lostMembers := m != nil && (len(m.Retired) > 0 || m.Rebuilt)
		sameServers := g.Topology == old.Topology && fleet.SameNames(old.Nodes, g.Nodes)
		if !lostMembers || !sameServers || slices.Contains(named, g.Name) || len(without(inUse, g.Nodes)) > 0 {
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

// WithSentinelsOf returns g with the deployed group's sentinels, if g has the same nodes and
// default sentinels.
func WithSentinelsOf(g, is fleet.GroupSpec) fleet.GroupSpec {
	if fleet.SameNames(is.Nodes, g.Nodes) && sentinelsByDefault(g) {
		g.Sentinel.Nodes, g.Sentinel.Quorum = is.Sentinel.Nodes, is.Sentinel.Quorum
	}
	return g
}

// sentinelsByDefault reports whether g has the default sentinels and quorum.
func sentinelsByDefault(g fleet.GroupSpec) bool {
	usual := g
	usual.Sentinel.Nodes, usual.Sentinel.Quorum = nil, 0
	usual = fleet.Spec{Groups: []fleet.GroupSpec{usual}}.WithDefaults().Groups[0]
	return g.Topology == fleet.Sentinel && usual.Sentinel.Quorum == g.Sentinel.Quorum && fleet.SameNames(usual.Sentinel.Nodes, g.Sentinel.Nodes)
}
