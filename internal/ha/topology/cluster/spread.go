package cluster

import (
	"cmp"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// Choice lists the node of a shard's master and the nodes of its promotable replicas, best first.
type Choice struct {
	Shard  int
	Master string
	Others []string
	// Chosen is set if an operator chose the master. It moves only if moving other masters achieves less.
	Chosen bool
}

// Zones maps nodes to their zones. A node without a zone counts as a zone of its own.
type Zones map[string]string

// ZonesOf returns the zones of a cluster's nodes.
func ZonesOf(g health.Group) Zones {
	zones := Zones{}
	for _, i := range g.Servers {
		zones[i.Node] = i.Zone
	}
	return zones
}

func (z Zones) of(node string) string { return cmp.Or(z[node], "node "+node) }

// NextSpread returns the next switchover towards the best placement of the masters, if any. In order of importance, no
// node has half of the masters, the zones have equally many, and the nodes have equally many.
//
// Each switchover leaves one fewer to do until the nearest best placement, so none is ever undone. If the masters can
// be placed with fewer than half on each node, no switchover on the way gives a node half of them.
func NextSpread(choices []Choice, zones Zones) (shard int, to string, due bool) {
	var masters []string
	for _, c := range choices {
		masters = append(masters, c.Master)
	}
	targets, most := bestMasters(choices, zones), mostMasters(len(choices))
	now, best := loadOf(masters, zones), loadOf(targets, zones)
	// Nodes that are merely uneven do not justify a step that adds a risk, even briefly.
	onlyNodes := now.crowding == best.crowding && now.zoneCost == best.zoneCost
	var lowest []int
	for i, c := range choices {
		from, target, zoneChange := c.Master, targets[i], 0
		if zones.of(from) != zones.of(target) {
			zoneChange = now.zones[zones.of(target)] + 1 - now.zones[zones.of(from)]
		}
		crowds, relieves := now.nodes[target] >= most, now.nodes[from] > most
		if from == target || onlyNodes && (zoneChange > 0 || crowds && !relieves) {
			continue
		}
		// The end of a chain of switchovers comes first, since it makes room for the others.
		effect := []int{boolToInt(crowds), -boolToInt(relieves), zoneChange, now.zones[zones.of(target)], now.nodes[target]}
		if lowest == nil || slices.Compare(effect, lowest) < 0 {
			lowest, shard, to = effect, c.Shard, target
		}
	}
	return shard, to, lowest != nil
}

// load counts the masters by node and by zone. crowding and zoneCost are its costCrowding and costZones.
type load struct {
	nodes, zones       map[string]int
	crowding, zoneCost int
}

// loadOf returns the load of masters on the given nodes.
func loadOf(masters []string, zones Zones) load {
	l := load{nodes: map[string]int{}, zones: map[string]int{}}
	for _, node := range masters {
		l.nodes[node]++
		l.zones[zones.of(node)]++
		l.crowding += boolToInt(l.nodes[node] > mostMasters(len(masters)))
		l.zoneCost += l.zones[zones.of(node)]
	}
	return l
}

// layoutChoices returns the nodes of each shard's remaining members, whatever their state.
func layoutChoices(shards []fleet.Shard) (choices []Choice) {
	for _, s := range shards {
		var nodes []string
		for _, member := range staying(s) {
			nodes = append(nodes, member.Node)
		}
		if len(nodes) > 0 {
			choices = append(choices, Choice{Shard: s.Number, Master: nodes[0], Others: nodes[1:]})
		}
	}
	return choices
}

// spreadsOver reports whether the masters can be placed with fewer than half in any zone.
func spreadsOver(choices []Choice, zones Zones) bool {
	inZone := slices.Collect(maps.Values(loadOf(bestMasters(choices, zones), zones).zones))
	return !slices.ContainsFunc(inZone, func(n int) bool { return 2*n >= len(choices) })
}

// Spreads reports whether the remaining masters can be placed with fewer than half on any node.
func Spreads(l *fleet.Layout) bool { return spreadsOver(layoutChoices(l.Shards), nil) }

// ZonesAtRisk returns the zones, as "zone a", whose loss the cluster would not survive now, although it would survive
// the loss of any zone with all replicas in sync and its masters spread. It returns nil if the layout never could.
func ZonesAtRisk(g health.Group) []string {
	zones := ZonesOf(g)
	var places []string
	for _, zone := range slices.Compact(slices.Sorted(maps.Values(zones))) {
		if zone != "" && !lost(g) && !survives(g, func(i *health.Instance) bool { return i.Zone == zone }) {
			places = append(places, "zone "+zone)
		}
	}
	if len(places) == 0 {
		return nil
	}
	var shards []fleet.Shard
	for _, s := range voters(g) {
		shards = append(shards, s.Shard)
	}
	choices := layoutChoices(shards)
	inOneZone := func(c Choice) bool {
		return !slices.ContainsFunc(c.Others, func(node string) bool { return zones.of(node) != zones.of(c.Master) })
	}
	if len(choices) == 0 || slices.ContainsFunc(choices, inOneZone) || !spreadsOver(choices, zones) {
		return nil
	}
	return places
}
