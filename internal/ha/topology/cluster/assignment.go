package cluster

import "slices"

// cost rates a placement of masters. Lower is better, and an earlier element outweighs all later ones.
type cost [6]int

// The elements of a cost.
const (
	// costCrowding counts the masters that a node has beyond its limit, mostMasters.
	costCrowding = iota
	// costZones and costNodes add up 1, 2, 3 and so on for the masters of each zone and node. An even spread costs least.
	costZones
	costNodes
	// costOverrides counts the moved masters that an operator chose, and costMoves all moved masters.
	costOverrides
	costMoves
	// costRank adds up the positions of the new masters in Choice.Others.
	costRank
)

func (c cost) plus(sign int, other cost) cost {
	for i := range c {
		c[i] += sign * other[i]
	}
	return c
}

// mostMasters returns how many of all masters can be lost together while the others still have a majority. With fewer
// than three masters none can, and it returns 1, because each master has to run somewhere.
func mostMasters(all int) int { return max(1, (all-1)/2) }

// edge connects a shard to a node that can have its master, a node to its zone, or a zone to the sink.
type edge struct {
	from, to int
	// masters is the number of masters that use the edge. price returns the cost of the nth one, and never falls with n.
	masters int
	price   func(n int) cost
}

// bestMasters returns the node of each master in the placement with the lowest cost. It solves a minimum-cost flow
// problem, in which each shard sends its master through a node and a zone to the sink. It starts from the current
// placement, so a cluster that is already spread takes one search.
func bestMasters(choices []Choice, zones Zones) []string {
	sink := len(choices) // the shards are the first vertices
	names := make([]string, sink+1)
	var edges []*edge
	outgoing := map[string]*edge{}
	edgeFrom := func(kind, name string, to int, price func(n int) cost) *edge {
		if outgoing[kind+name] == nil {
			outgoing[kind+name] = &edge{from: len(names), to: to, price: price}
			edges, names = append(edges, outgoing[kind+name]), append(names, name)
		}
		return outgoing[kind+name]
	}
	zonePrice := func(n int) cost { return cost{costZones: n} }
	nodePrice := func(n int) cost { return cost{costCrowding: boolToInt(n > mostMasters(len(choices))), costNodes: n} }
	for shard, c := range choices {
		for rank, name := range slices.Concat([]string{c.Master}, c.Others) {
			zone := edgeFrom("zone ", zones.of(name), sink, zonePrice)
			node := edgeFrom("node ", name, zone.from, nodePrice)
			masters, price := 0, cost{costOverrides: boolToInt(c.Chosen), costMoves: 1, costRank: rank}
			if rank == 0 {
				masters, price = 1, cost{}
			}
			node.masters, zone.masters = node.masters+masters, zone.masters+masters
			edges = append(edges, &edge{shard, node.from, masters, func(int) cost { return price }})
		}
	}
	for improved := true; improved; {
		improved = reroute(edges, len(names))
	}
	best := make([]string, len(choices))
	for _, e := range edges {
		if e.from < sink && e.masters > 0 {
			best[e.from] = names[e.to]
		}
	}
	return best
}

// reroute finds a cycle of negative cost with the Bellman-Ford algorithm, and moves one master along it. An edge that
// the cycle follows backwards loses a master. It returns false if there is no such cycle: no placement then costs less.
func reroute(edges []*edge, vertices int) bool {
	type arrival struct {
		cost       cost
		from, sign int
		by         *edge
	}
	best, last := make([]arrival, vertices), 0
	follow := func(e *edge, from, to, sign, nth int) {
		if total := best[from].cost.plus(sign, e.price(nth)); nth > 0 && slices.Compare(total[:], best[to].cost[:]) < 0 {
			best[to], last = arrival{total, from, sign, e}, to
		}
	}
	for {
		last = -1
		for _, e := range edges {
			follow(e, e.from, e.to, 1, e.masters+1)
			follow(e, e.to, e.from, -1, e.masters)
		}
		if last < 0 {
			return false
		}
		for steps := 0; steps < vertices && best[last].by != nil; steps++ {
			last = best[last].from
		}
		if best[last].by != nil { // a path that is longer than the graph ends in a cycle
			break
		}
	}
	for at := last; ; {
		best[at].by.masters += best[at].sign
		if at = best[at].from; at == last {
			return true
		}
	}
}
