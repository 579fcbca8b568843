package elect

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology"
)

// defaultPriority is Redis's default replica-priority.
const defaultPriority = 100

// byOrder applies the priority, zone, spread and name rules. It needs at least one server.
func (e *election) byOrder() fleet.Decision {
	lowest := slices.MinFunc(e.servers, func(a, b Candidate) int { return priority(a) - priority(b) })
	first := filter(e.servers, func(c Candidate) bool { return priority(c) == priority(lowest) })
	if len(first) == 1 && len(e.servers) > 1 {
		return decide(first[0], RulePriority, fmt.Sprintf(
			"No node has data, and %s has the lowest priority (%d).", first[0].Node, priority(first[0])))
	}
	zone, voters := e.largestZone()
	in := filter(first, func(c Candidate) bool { return zone != "" && c.Zone == zone })
	if len(in) > 0 && len(in) < len(first) {
		in = leastLoaded(in)
		return decide(in[0], RuleZone, fmt.Sprintf(
			"No node has data, and %s is in zone %s, which has the most nodes of the group (%d).",
			in[0].Node, zone, voters))
	}
	if least := leastLoaded(first); len(least) < len(first) {
		return decide(least[0], RuleSpread, fmt.Sprintf(
			"No node has data or is preferred, and %s has the fewest masters of other groups (%d).", least[0].Node, least[0].Masters))
	}
	return decide(first[0], RuleName, fmt.Sprintf(
		"No node has data or is preferred, and %s is the first by name.", first[0].Node))
}

func leastLoaded(list []Candidate) []Candidate {
	least := slices.MinFunc(list, func(a, b Candidate) int { return a.Masters - b.Masters })
	return filter(list, func(c Candidate) bool { return c.Masters == least.Masters })
}

func priority(c Candidate) int {
	if c.Priority == 0 {
		return defaultPriority
	}
	return c.Priority
}

// largestZone returns the zone with the most sentinels, or servers if there are no sentinels, and
// "" on a tie. A master there stays on the majority side of a partition between zones.
func (e *election) largestZone() (zone string, voters int) {
	nodes := topology.Of(e.g.Topology).Voters(e.g)
	count := map[string]int{}
	for _, c := range e.all {
		if c.Zone != "" && slices.Contains(nodes, c.Node) {
			count[c.Zone]++
		}
	}
	tie := false
	for z, n := range count {
		switch {
		case n > voters:
			zone, voters, tie = z, n, false
		case n == voters:
			tie = true
		}
	}
	if tie {
		return "", 0
	}
	return zone, voters
}

func filter(list []Candidate, want func(Candidate) bool) []Candidate {
	var out []Candidate
	for _, c := range list {
		if want(c) {
			out = append(out, c)
		}
	}
	return out
}
