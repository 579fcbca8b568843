package cluster

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/text"
)

// Verdict returns the state for the failing checks. A cluster is down if any slot is unserved.
func (Topology) Verdict(g health.Group, failing []fleet.Check) (fleet.GroupState, string) {
	if lost(g) {
		return fleet.GroupDown, whyLost(g)
	}
	if at := slices.IndexFunc(voters(g), func(s health.Shard) bool { return !ReportOf(s.Master).OK }); at >= 0 {
		s := voters(g)[at]
		return fleet.GroupDown, fmt.Sprintf("%s, the master of shard %d, refuses commands (CLUSTERDOWN): it has just started, or cannot "+
			"reach the other masters.", s.Master.Name(), s.Number)
	}
	if len(failing) > 0 {
		return fleet.GroupDegraded, health.Contrast("every slot is served", health.Summary(failing)) + risks(g)
	}
	return fleet.GroupServing, fmt.Sprintf("%s serving with %s each.%s", text.Count(len(voters(g)), "shard"), text.Count(g.Spec.Copies()-1, "replica"), risks(g))
}

// risks describes the failures that the cluster would not survive, and shards with one copy left.
func risks(g health.Group) (message string) {
	alone := slices.DeleteFunc(voters(g), func(s health.Shard) bool {
		return len(s.Servers) == 1 || slices.ContainsFunc(s.Servers, func(i *health.Instance) bool { return InSync(s, i) })
	})
	if len(alone) > 0 {
		message = " No replica is in sync in " + numbers(alone) + "."
	}
	if places := Indispensable(g); len(places) > 0 {
		message += " It would not survive the loss of " + text.Either(places) + "."
	}
	return message
}

// numbers formats shards as "shard 1" or "shards 1 and 3".
func numbers(shards []health.Shard) string {
	var out []string
	for _, s := range shards {
		out = append(out, strconv.Itoa(s.Number))
	}
	if len(out) == 1 {
		return "shard " + out[0]
	}
	return "shards " + text.List(out)
}

func isLoading(s health.Shard) bool {
	return slices.ContainsFunc(s.Servers, func(i *health.Instance) bool { return i.ErrorReply == "LOADING" })
}

// hasTimeouts reports whether a server of the shard runs but does not answer its agent in time.
func hasTimeouts(s health.Shard) bool {
	return slices.ContainsFunc(s.Servers, func(i *health.Instance) bool {
		return i.Report != nil && i.Report.ReasonCode() == fleet.CodeTimeout
	})
}

func whyLost(g health.Group) string {
	slots, without := unserved(g).Brief(), masterlessShards(g)
	if len(without) == 0 {
		return "slots " + slots + " have no owner; waiting for the coordinator to assign them to a shard."
	}
	loading := slices.DeleteFunc(slices.Clone(without), func(s health.Shard) bool { return !isLoading(s) })
	if without = slices.DeleteFunc(without, isLoading); len(without) == 0 {
		return fmt.Sprintf("slots %s are not served yet: waiting for the data of %s to load.", slots, numbers(loading))
	}
	dead := slices.DeleteFunc(slices.Clone(without), func(s health.Shard) bool { return len(health.Live(s.Servers)) > 0 })
	stuck := slices.DeleteFunc(slices.Clone(without), func(s health.Shard) bool {
		return slices.ContainsFunc(health.Live(s.Servers), func(i *health.Instance) bool { return !ReportOf(i).Unelectable })
	})
	state := "running"
	if slices.ContainsFunc(g.Servers, func(i *health.Instance) bool { return i.ErrorReply != "" }) {
		state = "serving"
	}
	way := "bring a node back, or run redfleet cluster repair " + g.Spec.Name + " for other options."
	if slices.ContainsFunc(without, hasTimeouts) {
		state, way = "responding", "check whether a node is overloaded, "+way
	}
	switch {
	case slices.ContainsFunc(without, func(s health.Shard) bool { return s.Advised }):
		return fmt.Sprintf("slots %s are not served: no master is %s in %s.", slots, state, numbers(without))
	case len(dead) > 0:
		return fmt.Sprintf("slots %s are not served: no server is %s in %s; %s", slots, state, numbers(dead), way)
	case len(voters(g))+len(loading) <= len(without):
		return fmt.Sprintf("slots %s are not served: no master is %s in %s, and too few masters are left to elect a replica; %s",
			slots, state, numbers(without), way)
	case len(stuck) > 0:
		return fmt.Sprintf("slots %s are not served: no master is %s in %s, and no replica will be elected in %s, because none has "+
			"synced since it started or recently enough; %s", slots, state, numbers(without), numbers(stuck), way)
	}
	return fmt.Sprintf("slots %s are not served: no master is %s in %s; waiting for a replica to take over. If none does, run "+
		"redfleet cluster repair %s.",
		slots, state, numbers(without), g.Spec.Name)
}

// Unelectable reports whether a replica's data is too old for it to stand for election, by the engine's rule
// (clusterHandleSlaveFailover). linkDownFor is negative if the link has not been up since the replica started.
func Unelectable(linkDownFor, nodeTimeout time.Duration, config fleet.Directives) bool {
	setting := func(names ...string) float64 {
		if n, err := strconv.ParseFloat(config.Value(names...), 64); err == nil {
			return n
		}
		return 10 // the default of both settings
	}
	factor := setting("cluster-replica-validity-factor", "cluster-slave-validity-factor")
	pingPeriod := setting("repl-ping-replica-period", "repl-ping-slave-period")
	return linkDownFor < 0 || linkDownFor.Seconds() > pingPeriod+(factor+1)*nodeTimeout.Seconds()
}

// Indispensable returns the nodes, then the zones, whose loss the cluster would not recover from
// automatically. It returns nil if a slot is already unserved or the shards are unknown.
func Indispensable(g health.Group) (places []string) {
	if lost(g) || len(g.Shards) == 0 {
		return nil
	}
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

// survives reports whether most masters remain and each lost one has an in-sync replica left.
func survives(g health.Group, gone func(*health.Instance) bool) bool {
	left := 0
	for _, s := range voters(g) {
		if !gone(s.Master) {
			left++
		} else if !slices.ContainsFunc(s.Servers, func(i *health.Instance) bool { return !gone(i) && InSync(s, i) }) {
			return false
		}
	}
	return left >= fleet.Majority(len(voters(g)))
}

// InSync reports whether i is a replica in sync with its shard's master.
func InSync(s health.Shard, i *health.Instance) bool {
	return s.Master != nil && ReportOf(i).Follows == s.Master.ID && i.Report.Redis.Link == "up" && !i.Report.Redis.LacksKeys
}
