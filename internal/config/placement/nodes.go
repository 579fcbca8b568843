package placement

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// nodePool tracks the fleet's nodes and the instances placed on them so far.
type nodePool struct {
	world fleet.State
	names []string
	load  map[string]int
	taken map[socket]bool
}

type socket struct {
	node string
	port int
}

func newNodePool(w fleet.State) *nodePool {
	return &nodePool{world: w, names: slices.Sorted(maps.Keys(w.Reports)), load: map[string]int{}, taken: map[socket]bool{}}
}

func (m *nodePool) occupy(nodes []string, port int) {
	for _, node := range nodes {
		m.load[node]++
		m.taken[socket{node, port}] = true
	}
}

func (m *nodePool) zone(node string) string { return m.world.Reports[node].Report.Zone }

func (m *nodePool) isLive(node string) bool {
	return m.world.Reports[node].Alive && m.world.WhyUnresponsive(node) == ""
}

// countInZone counts the nodes that share node's zone.
func (m *nodePool) countInZone(node string, nodes []string) (n int) {
	for _, other := range nodes {
		if m.zone(other) == m.zone(node) {
			n++
		}
	}
	return n
}

// best picks a candidate by fewest group members in its zone, then lowest load, then order.
func (m *nodePool) best(candidates, group []string) string {
	return slices.MinFunc(candidates, func(a, b string) int {
		return cmp.Or(m.countInZone(a, group)-m.countInZone(b, group), m.load[a]-m.load[b])
	})
}

// missingLabel describes the first label that node is missing, or returns "".
func (m *nodePool) missingLabel(node string, labels map[string]string) string {
	has := m.world.Reports[node].Report.Labels
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		if value, ok := has[key]; !ok || value != labels[key] {
			return fmt.Sprintf("has no label %s = %q", key, labels[key])
		}
	}
	return ""
}

// whyIneligible returns why node cannot host a server of g and, if requested, a sentinel, or "" if it can.
func (m *nodePool) whyIneligible(node string, g fleet.GroupSpec, sentinel bool) string {
	usable := func(e fleet.EngineReport) bool { return e.Name == g.Engine && e.Problem == "" }
	switch lacks := m.missingLabel(node, g.Place.Labels); {
	case m.world.IsSpare(node):
		return "is a spare"
	case lacks != "":
		return lacks
	case !m.isLive(node):
		return "is not reporting"
	case m.world.Drained(node):
		return "is drained"
	case !slices.ContainsFunc(m.world.Reports[node].Report.Engines, usable):
		return "has no " + g.Engine
	case m.taken[socket{node, g.Port}]:
		return fmt.Sprintf("has port %d in use", g.Port)
	case sentinel && m.taken[socket{node, g.Sentinel.Port}]:
		return fmt.Sprintf("has port %d in use", g.Sentinel.Port)
	}
	return ""
}

// formatReasons formats the reasons for rejecting nodes, with one example each.
func formatReasons(unfit map[string][]string) string {
	var out []string
	for _, why := range slices.Sorted(maps.Keys(unfit)) {
		text := unfit[why][0] + " " + why
		if more := len(unfit[why]) - 1; more > 0 {
			text += fmt.Sprintf(" (and %d more)", more)
		}
		out = append(out, text)
	}
	if len(out) == 0 {
		return ""
	}
	return ": " + strings.Join(out, ", ")
}
