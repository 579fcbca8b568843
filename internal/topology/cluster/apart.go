package cluster

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Choice is where a shard has its master, and the nodes of the replicas that could take over.
type Choice struct {
	Shard  int
	Master string
	Others []string
}

// Apart gives the next failover that brings masters apart; false where none does. It looks for a chain of shards
// from a machine to one with two masters fewer. The last of them goes first, so that no step makes things worse.
func Apart(choices []Choice) (shard int, to string, due bool) {
	load := mastersOn(choices)
	from := slices.Sorted(maps.Keys(load))
	slices.SortStableFunc(from, func(a, b string) int { return load[b] - load[a] })
	for _, full := range from {
		reached := []string{full}
		for i := 0; i < len(reached); i++ {
			for _, c := range choices {
				if c.Master != reached[i] {
					continue
				}
				for _, node := range c.Others {
					if load[node] < load[full]-1 {
						return c.Shard, node, true
					}
					if !slices.Contains(reached, node) {
						reached = append(reached, node)
					}
				}
			}
		}
	}
	return 0, "", false
}

func mastersOn(choices []Choice) map[string]int {
	load := map[string]int{}
	for _, c := range choices {
		load[c.Master]++
	}
	return load
}

// Spreads: the masters of the shards that stay can be where no machine has half of them.
func Spreads(l *fleet.Layout) bool {
	var choices []Choice
	for _, s := range l.Shards {
		var nodes []string
		for _, seat := range staying(s) {
			nodes = append(nodes, seat.Node)
		}
		if len(nodes) > 0 {
			choices = append(choices, Choice{Shard: len(choices), Master: nodes[0], Others: nodes})
		}
	}
	for range len(choices) * len(choices) {
		shard, to, due := Apart(choices)
		if !due {
			break
		}
		choices[shard].Master = to
	}
	return !slices.ContainsFunc(slices.Collect(maps.Values(mastersOn(choices))), func(n int) bool { return 2*n >= len(choices) })
}
