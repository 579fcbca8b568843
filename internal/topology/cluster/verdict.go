package cluster

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/health"
)

// Verdict: a cluster is down while a slot is not served. failing are the checks that count and do not hold.
func (Topology) Verdict(g health.Group, failing []fleet.Check) (fleet.GroupState, string) {
	if lost(g) {
		return fleet.GroupDown, whyLost(g)
	}
	if at := slices.IndexFunc(voters(g), func(s health.Shard) bool { return !Says(s.Master).OK }); at >= 0 {
		s := voters(g)[at]
		return fleet.GroupDown, fmt.Sprintf("%s, the master of shard %d, refuses commands (CLUSTERDOWN): it has just started, or does not reach the other masters.", name(s.Master), s.Number)
	}
	fatal := ""
	if nodes := Fatal(g); len(nodes) > 0 {
		fatal = " It would not survive the loss of " + health.Either(nodes) + "."
	}
	if len(failing) > 0 {
		return fleet.GroupDegraded, "every slot is served, but " + health.Summary(failing) + fatal
	}
	return fleet.GroupServing, fmt.Sprintf("%s serve with %s each.%s", health.Count(len(voters(g)), "shard"), health.Count(g.Spec.Copies()-1, "replica"), fatal)
}

func whyLost(g health.Group) string {
	var headless []string
	heirs := true
	for _, s := range g.Shards {
		if s.Master == nil && !s.Leaves {
			headless, heirs = append(headless, strconv.Itoa(s.Number)), heirs && len(health.Live(s.Servers)) > 0
		}
	}
	slots := "the slots " + unserved(g).Brief()
	switch {
	case len(headless) == 0:
		return "nobody owns " + slots + "; the coordinator gives them to a shard."
	case !heirs:
		return fmt.Sprintf("no master runs in shard %s, and %s have no server left: bring a machine back; redfleet cluster repair %s says what else can be done.", health.List(headless), slots, g.Spec.Name)
	case len(voters(g)) <= len(headless):
		return fmt.Sprintf("no master runs in shard %s, and too few are left to vote for a replica: bring a machine back; redfleet cluster repair %s says what else can be done.", health.List(headless), g.Spec.Name)
	}
	return fmt.Sprintf("no master runs in shard %s, so %s are not served; a replica is to take over.", health.List(headless), slots)
}

// Fatal are the machines, and then the zones, after whose loss a slot would not be served by itself again.
func Fatal(g health.Group) (places []string) {
	var nodes, zones []string
	for _, i := range g.Servers {
		nodes, zones = append(nodes, i.Node), append(zones, i.Zone)
	}
	for _, node := range slices.Compact(slices.Sorted(slices.Values(nodes))) {
		if !survives(g, func(i *health.Instance) bool { return i.Node == node }) {
			places = append(places, node)
		}
	}
	zones = slices.Compact(slices.Sorted(slices.Values(zones)))
	for _, zone := range zones {
		if len(zones) > 1 && zone != "" && !survives(g, func(i *health.Instance) bool { return i.Zone == zone }) {
			places = append(places, "zone "+zone)
		}
	}
	return places
}

// survives: most masters are left to vote, and each that is not has a replica in step elsewhere.
func survives(g health.Group, gone func(*health.Instance) bool) bool {
	left := 0
	for _, s := range voters(g) {
		if !gone(s.Master) {
			left++
		} else if !slices.ContainsFunc(s.Servers, func(i *health.Instance) bool { return !gone(i) && InStep(s, i) }) {
			return false
		}
	}
	return left >= fleet.Majority(len(voters(g)))
}

// InStep: it is a replica with a link to its shard's master.
func InStep(s health.Shard, i *health.Instance) bool {
	return s.Master != nil && Says(i).Follows == s.Master.ID && i.Report.Redis.Link == "up" && !i.Report.Redis.LacksKeys
}
