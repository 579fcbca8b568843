package cluster

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// zoneLayouts has a letter for the zone of each node, or a dot for a node without one.
func zoneLayouts() []string {
	return []string{"....", "aaaa", "aabb", "aaab", "aabc", "abcd", "aa..", "aab.", "aabbc"}
}

func zonesFrom(layout string) Zones {
	zones := Zones{}
	for i, zone := range layout {
		zones[fmt.Sprint(i)] = strings.Trim(string(zone), ".")
	}
	return zones
}

// rate returns the masters beyond the limit of their nodes, the sums of the squared masters per zone and per node, and
// the most masters in a zone.
func rate(masters []string, zones Zones) (r [4]int) {
	nodes, inZone := map[string]int{}, map[string]int{}
	for _, node := range masters {
		nodes[node]++
		inZone[zones.of(node)]++
	}
	for _, n := range nodes {
		r[0], r[2] = r[0]+max(0, n-max(1, (len(masters)-1)/2)), r[2]+n*n
	}
	for _, n := range inZone {
		r[1], r[3] = r[1]+n*n, max(r[3], n)
	}
	return r
}

// placements returns every placement of the masters.
func placements(choices []Choice) [][]string {
	all := [][]string{nil}
	for _, c := range choices {
		var longer [][]string
		for _, p := range all {
			for _, node := range append([]string{c.Master}, c.Others...) {
				longer = append(longer, append(slices.Clone(p), node))
			}
		}
		all = longer
	}
	return all
}

// checkSpreading follows NextSpread to its end, and compares the result with a search of all placements. A master on the
// drained node cannot return there.
func checkSpreading(t *testing.T, start []Choice, zones Zones, drained string) {
	t.Helper()
	choices := slices.Clone(start)
	for i := range choices {
		choices[i].Others = slices.DeleteFunc(slices.Clone(choices[i].Others), func(node string) bool { return node == drained })
	}
	fail := func(format string, args ...any) {
		t.Helper()
		t.Fatalf("%v in %v, %q drained, now %v: %s", start, zones, drained, choices, fmt.Sprintf(format, args...))
	}
	all := placements(choices)
	masters := slices.Clone(all[0])
	first := rate(masters, zones)
	best, survivable := first, false
	for _, p := range all {
		r := rate(p, zones)
		if survivable = survivable || 2*r[3] < len(p); slices.Compare(r[:], best[:]) < 0 {
			best = r
		}
	}
	if spreadsOver(choices, zones) != survivable {
		fail("spreadsOver is %t", !survivable)
	}
	moved := map[int]bool{}
	for {
		shard, to, due := NextSpread(choices, zones)
		if !due {
			break
		}
		c, before := &choices[shard], rate(masters, zones)
		if moved[shard] || !slices.Contains(c.Others, to) {
			fail("shard %d moves again, or has no replica on %s", shard, to)
		}
		c.Others = slices.DeleteFunc(append(c.Others, c.Master), func(node string) bool { return node == to || node == drained })
		moved[shard], masters[shard], c.Master, c.Chosen = true, to, to, false
		after := rate(masters, zones)
		if after[0] > before[0] || best[0] == 0 && 2*count(masters, to) >= len(masters) {
			fail("shard %d crowds %s", shard, to)
		}
		if before[0] == best[0] && before[1] == best[1] && after[1] > before[1] {
			fail("shard %d makes the zones uneven", shard)
		}
	}
	last := rate(masters, zones)
	zoned := strings.Join(slices.Collect(maps.Values(zones)), "") != ""
	if last[0] != best[0] || last[1] != best[1] || !zoned && last != best || survivable && 2*last[3] >= len(masters) {
		fail("it ends at %v, but %v is possible", last, best)
	}
	if first == best && len(moved) > 0 {
		fail("masters moved although they were spread")
	}
}

func count(list []string, s string) int {
	return len(slices.DeleteFunc(slices.Clone(list), func(other string) bool { return other != s }))
}

// TestSpreadingOfAllSmallClusters tries all clusters of three and four shards with one replica each.
func TestSpreadingOfAllSmallClusters(t *testing.T) {
	t.Parallel()
	for _, layout := range zoneLayouts() {
		zones, nodes := zonesFrom(layout), len(layout)
		var extend func(choices []Choice, from int)
		extend = func(choices []Choice, from int) {
			if len(choices) >= 3 {
				checkSpreading(t, choices, zones, "")
			}
			for pair := from; pair < nodes*nodes && len(choices) < 4; pair++ {
				if master, replica := fmt.Sprint(pair/nodes), fmt.Sprint(pair%nodes); master != replica {
					extend(append(choices, Choice{Shard: len(choices), Master: master, Others: []string{replica}}), pair)
				}
			}
		}
		extend(nil, 0)
	}
}

// TestSpreadingOfRandomClusters adds more shards and replicas, drained nodes, and masters that an operator chose.
func TestSpreadingOfRandomClusters(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	layouts := append(zoneLayouts(), "aaabc", "aabbcc", "aaaabc", "aabbccdd", "aaabbbccc", "aabb..")
	for range 2000 {
		layout := layouts[random.IntN(len(layouts))]
		choices := make([]Choice, 3+random.IntN(5))
		for i := range choices {
			var nodes []string
			for _, node := range random.Perm(len(layout))[:1+random.IntN(3)] {
				nodes = append(nodes, fmt.Sprint(node))
			}
			choices[i] = Choice{Shard: i, Master: nodes[0], Others: nodes[1:], Chosen: random.IntN(4) == 0}
		}
		checkSpreading(t, choices, zonesFrom(layout), fmt.Sprint(random.IntN(2*len(layout))))
	}
}

func BenchmarkNextSpread(b *testing.B) {
	zones, choices := Zones{}, make([]Choice, 200)
	for i := range choices {
		zones[fmt.Sprint(i%50)] = fmt.Sprint(i % 50 % 3)
		choices[i] = Choice{Shard: i, Master: fmt.Sprint(i % 50), Others: []string{fmt.Sprint((i + 1) % 50), fmt.Sprint((i + 2) % 50)}}
	}
	for b.Loop() {
		NextSpread(choices, zones)
	}
}
