package sim

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

const zoneCount = 3

// zoneOf returns a node's zone, or "" if the schedule has none. The seed decides which of six nodes share a zone.
func (w *World) zoneOf(n *node) string {
	if !w.schedule.Zones {
		return ""
	}
	at := slices.IndexFunc(w.nodes, func(other *node) bool { return other.name == n.name })
	return fmt.Sprint("z", w.random.source("zones").Perm(len(w.nodes))[at]%zoneCount)
}

// masters returns the members that claim slots.
func masters(members []clusterMember) []clusterMember {
	return slices.DeleteFunc(slices.Clone(members), func(m clusterMember) bool { return len(m.state.Slots) == 0 })
}

// keepsMajority reports whether a majority of the masters remains after the loss of any one place, such as a zone.
func keepsMajority(masters []clusterMember, place func(*node) string) bool {
	count := map[string]int{}
	for _, m := range masters {
		if count[place(m.node)]++; len(masters)-count[place(m.node)] < fleet.Majority(len(masters)) {
			return false
		}
	}
	return true
}

// canSpread reports whether switchovers alone can let the masters keep a majority after the loss of any zone. It tries
// every choice, so that it shares no logic with the coordinator. chosen has the masters of the shards before members.
func canSpread(chosen, members []clusterMember, zone func(*node) string) bool {
	if len(members) == 0 {
		return keepsMajority(chosen, zone)
	}
	inShard := func(m clusterMember) bool { return m.shard == members[0].shard }
	rest := slices.DeleteFunc(slices.Clone(members), inShard)
	return slices.ContainsFunc(members, func(m clusterMember) bool {
		return inShard(m) && canSpread(append(slices.Clone(chosen), m), rest, zone)
	})
}

// whyZonesUnbalanced describes masters that could survive the loss of any zone but would not, or returns "".
func (w *World) whyZonesUnbalanced() string {
	members := w.clusterMembers()
	if !w.schedule.Zones || keepsMajority(masters(members), w.zoneOf) || !canSpread(nil, members, w.zoneOf) {
		return ""
	}
	var zones []string
	for _, m := range masters(members) {
		zones = append(zones, w.zoneOf(m.node))
	}
	return fmt.Sprintf("the masters are in the zones %v", zones)
}
