// Package placement selects nodes for groups specified by labels and count. It performs no I/O. Groups
// keep their nodes when possible, so reapplying a spec moves nothing, even after new nodes join.
package placement

import (
	"errors"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// Spec resolves the placements in s to node names and explains each choice. master returns the node
// of a group's master, or "".
func Spec(s fleet.Spec, state fleet.State, master func(group string) string) (fleet.Spec, []fleet.Choice, error) {
	s.Groups = slices.Clone(s.Groups)
	pool := newNodePool(state)
	var placed []*group
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.Place == nil {
			pool.occupy(g.Nodes, g.Port)
			pool.occupy(g.Sentinel.Nodes, g.Sentinel.Port)
			continue
		}
		p := &group{spec: g, nodePool: pool, ownSentinels: len(g.Sentinel.Nodes) > 0 && slices.Contains(g.Nodes, g.Sentinel.Nodes[0])}
		if state.Spec != nil {
			p.was, _ = state.Spec.Spec.Group(g.Name)
		}
		if !p.ownSentinels {
			pool.occupy(g.Sentinel.Nodes, g.Sentinel.Port)
		}
		placed = append(placed, p)
	}
	// Reserve all existing placements before adding any.
	for _, p := range placed {
		p.keep(master)
	}
	var choices []fleet.Choice
	var errs []error
	for _, p := range placed {
		errs = append(errs, p.fill())
		choices = append(choices, p.choices...)
		p.spec.Place = nil
	}
	if err := errors.Join(errs...); err != nil || len(placed) == 0 {
		return s, nil, err
	}
	_, invalid := s.Validate()
	for _, p := range invalid {
		errs = append(errs, fmt.Errorf("%s: %s", p.Path, p.Message))
	}
	return s, choices, errors.Join(errs...)
}

// group holds the placement state of one group.
type group struct {
	*nodePool
	spec *fleet.GroupSpec
	// was is the currently applied spec.
	was fleet.GroupSpec
	// ownSentinels is true if the spec names no sentinel nodes, so the servers' nodes are used.
	ownSentinels bool
	nodes        []string
	choices      []fleet.Choice
}

func (g *group) explain(node, does, reason string) {
	g.choices = append(g.choices, fleet.Choice{Group: g.spec.Name, Node: node, Zone: g.zone(node), Does: does, Reason: reason})
}

// keep retains the current nodes that still fit the placement. Offline nodes are retained:
// replacing them is the operator's decision. So is a former spare, whatever its labels.
func (g *group) keep(master func(string) string) {
	for _, node := range g.was.Nodes {
		_, known := g.state.Reports[node]
		if known && !g.state.Groups[g.spec.Name].TookOver(node) && g.missingLabel(node, g.spec.Place.Labels) != "" {
			g.explain(node, fleet.PlacementRemove, "it "+g.missingLabel(node, g.spec.Place.Labels))
			continue
		}
		g.nodes = append(g.nodes, node)
	}
	for len(g.nodes) > g.spec.Place.Count {
		node, reason := g.nodeToRemove(master(g.spec.Name))
		g.nodes = slices.DeleteFunc(g.nodes, func(n string) bool { return n == node })
		g.explain(node, fleet.PlacementRemove, fmt.Sprintf("count is %d, and %s", g.spec.Place.Count, reason))
	}
	for _, node := range g.nodes {
		g.explain(node, fleet.PlacementKeep, "the group already runs there")
		g.claim(node)
	}
}

// nodeToRemove returns the best node to remove.
func (g *group) nodeToRemove(master string) (node, reason string) {
	others := slices.DeleteFunc(slices.Clone(g.nodes), func(n string) bool { return n == master })
	slices.Reverse(others)
	if i := slices.IndexFunc(others, func(n string) bool { return !g.isLive(n) }); i >= 0 {
		return others[i], "its agent is not reporting"
	}
	node = slices.MaxFunc(others, func(a, b string) int { return g.countInZone(a, g.nodes) - g.countInZone(b, g.nodes) })
	if n := g.countInZone(node, g.nodes); n > 1 && g.zone(node) != "" {
		return node, fmt.Sprintf("its zone has %d of the group's servers", n)
	}
	return node, "it is the last replica in the list"
}

func (g *group) claim(node string) {
	g.occupy([]string{node}, g.spec.Port)
	if g.ownSentinels {
		g.occupy([]string{node}, g.spec.Sentinel.Port)
	}
}

// fill adds nodes until there are enough, and writes them into the spec.
func (g *group) fill() error {
	for len(g.nodes) < g.spec.Place.Count {
		fit, unfit := g.candidates()
		if len(fit) == 0 {
			return fmt.Errorf("group %s needs %s, but only %d can host it%s; join more nodes, or change its place setting",
				g.spec.Name, text.Count(g.spec.Place.Count, "node"), len(g.nodes), formatReasons(unfit))
		}
		node := g.best(fit, g.nodes)
		reason := fmt.Sprintf("it runs the fewest instances (%d)", g.load[node])
		if g.zone(node) != "" {
			reason = fmt.Sprintf("its zone has the fewest of the group's servers (%d), and within that zone %s", g.countInZone(node, g.nodes), reason)
		}
		g.explain(node, fleet.PlacementAdd, reason)
		g.nodes = append(g.nodes, node)
		g.claim(node)
	}
	g.spec.Nodes = g.nodes
	if g.ownSentinels {
		g.spec.Sentinel.Nodes = g.sentinels()
	}
	return nil
}

// candidates returns the nodes that can host a new server, and the others grouped by reason.
func (g *group) candidates() (fit []string, unfit map[string][]string) {
	unfit = map[string][]string{}
	for _, node := range g.names {
		if slices.Contains(g.nodes, node) {
			continue
		}
		if why := g.whyIneligible(node, *g.spec, g.ownSentinels); why != "" {
			unfit[why] = append(unfit[why], node)
		} else {
			fit = append(fit, node)
		}
	}
	return fit, unfit
}

// sentinels returns the sentinel nodes, keeping existing ones and spreading new ones across zones.
func (g *group) sentinels() []string {
	want := len(g.spec.Sentinel.Nodes)
	out := slices.DeleteFunc(slices.Clone(g.was.Sentinel.Nodes), func(n string) bool { return !slices.Contains(g.nodes, n) })
	for len(out) < want {
		free := slices.DeleteFunc(slices.Clone(g.nodes), func(n string) bool { return slices.Contains(out, n) })
		out = append(out, slices.MinFunc(free, func(a, b string) int { return g.countInZone(a, out) - g.countInZone(b, out) }))
	}
	return out[:want]
}
