package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/text"
)

// Names of the cluster-specific checks.
const (
	// CheckSlots passes when every slot has exactly one running master, and none is open unless an
	// operation is moving slots.
	// See: docs/operations/troubleshooting.md#cluster-problems
	CheckSlots = "slots"
	// CheckState passes when every running server reports `cluster_state:ok`.
	// See: docs/operations/troubleshooting.md#cluster-problems
	CheckState = "cluster-state"
	// CheckAgreement passes when every server has its assigned ID, knows exactly the other members,
	// and sees the same slot owners.
	// See: docs/operations/troubleshooting.md#cluster-problems
	CheckAgreement = "agreement"
	// CheckBus passes when all running servers reach each other on the cluster bus.
	// See: docs/operations/troubleshooting.md#cluster-problems
	CheckBus = "bus"
	// CheckMasters passes when no node has two copies of a shard, or several masters that make up
	// half of all masters or more.
	// See: docs/operations/troubleshooting.md#cluster-problems
	CheckMasters = "masters"
)

// Checks returns the common per-shard checks followed by the cluster-wide checks.
func (Topology) Checks(common []health.Check) []health.Check {
	return append(common,
		health.Check{Name: CheckSlots, Needs: fleet.KindRedis, Run: checkSlots},
		health.Check{Name: CheckState, Needs: fleet.KindRedis, Run: checkState},
		health.Check{Name: CheckAgreement, Needs: fleet.KindRedis, Run: checkAgreement},
		health.Check{Name: CheckBus, Needs: fleet.KindRedis, Run: checkBus},
		health.Check{Name: CheckMasters, Needs: fleet.KindRedis, Run: checkMasters})
}

// ReportOf returns an instance's cluster report, or the zero value if it is down.
func ReportOf(i *health.Instance) fleet.ClusterReport {
	if i == nil || !i.Up || i.Report.Redis.Cluster == nil {
		return fleet.ClusterReport{}
	}
	return *i.Report.Redis.Cluster
}

// names formats node IDs as instance names, or as ID prefixes if they are not in the layout.
func names(g health.Group, ids []string) string {
	var out []string
	for _, id := range ids {
		if at := slices.IndexFunc(g.Servers, func(i *health.Instance) bool { return i.ID == id }); at >= 0 {
			out = append(out, g.Servers[at].Name())
		} else {
			out = append(out, id[:min(8, len(id))])
		}
	}
	return text.List(out)
}

// live returns the IDs whose instances are up.
func live(g health.Group, ids []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		return !slices.ContainsFunc(g.Servers, func(i *health.Instance) bool { return i.ID == id && i.Up })
	})
}

// unserved returns the slots that no running master claims.
func unserved(g health.Group) fleet.Slots {
	rest := fleet.AllSlots()
	for _, i := range g.Servers {
		rest = rest.Without(ReportOf(i).Slots)
	}
	return rest
}

// lost reports whether any slot is unserved. It allows for false gaps between reports while slots
// are moving or have just moved.
func lost(g health.Group) bool {
	live := health.Live(g.Servers)
	inFlux := g.Moving || g.Changing && slices.ContainsFunc(live, func(i *health.Instance) bool { return ReportOf(i).Map != ReportOf(live[0]).Map })
	return len(unserved(g)) > 0 && (!inFlux || len(masterlessShards(g)) > 0)
}

// masterlessShards returns the shards that may own slots but have no master. It excludes new shards that
// have not started, and healthy departing shards, whose master became a replica after losing its
// last slot.
func masterlessShards(g health.Group) []health.Shard {
	started := func(i *health.Instance) bool {
		return i.Report != nil && (i.Report.State == fleet.Running || i.Report.State == fleet.Held)
	}
	return slices.DeleteFunc(slices.Clone(g.Shards), func(s health.Shard) bool {
		if s.Master != nil {
			return true
		}
		notStarted := len(s.Begins) == 0 && !slices.ContainsFunc(s.Servers, started)
		leavesIntact := s.Leaves && len(health.Live(s.Servers)) == len(s.Servers)
		return notStarted || leavesIntact
	})
}

func checkSlots(g health.Group, f *health.Finding) {
	f.Want = "every slot has exactly one master, and none is open"
	f.Seen = fmt.Sprintf("%d on %s", fleet.SlotCount, text.Count(len(voters(g)), "master"))
	f.RelyOn(health.Live(g.Servers)...)
	if lost(g) {
		f.Fail("no running master owns slots", unserved(g).Brief())
	}
	if g.Moving {
		f.Seen += "; some are moving"
		return
	}
	var claimed fleet.Slots
	for _, i := range g.Servers {
		report := ReportOf(i)
		if twice := claimed.Common(report.Slots); len(twice) > 0 {
			f.Fail(i.Name(), "claims slots that another master also claims:", twice.Brief())
		}
		if claimed = claimed.With(report.Slots); len(report.Open) > 0 {
			f.Fail(i.Name(), "has open slots:", report.Open.Brief())
		}
	}
}

func checkState(g health.Group, f *health.Finding) {
	f.Want = "cluster_state is ok on every server"
	f.Seen = "ok on " + text.Count(len(health.Live(g.Servers)), "server")
	f.RelyOn(health.Live(g.Servers)...)
	var down []string
	for _, i := range health.Live(g.Servers) {
		if !ReportOf(i).OK {
			down = append(down, i.ID)
		}
	}
	if len(down) > 0 {
		f.Fail("commands are refused (CLUSTERDOWN) by", names(g, down))
	}
}

func checkAgreement(g health.Group, f *health.Finding) {
	f.Want = "every server knows exactly the other members and sees the same slot owners"
	f.Seen = text.Count(len(health.Live(g.Servers)), "server") + " agree"
	views := map[string][]string{}
	for _, i := range health.Live(g.Servers) {
		f.RelyOn(i)
		report := ReportOf(i)
		if report.ID != i.ID {
			f.Fail(i.Name(), "does not have its assigned cluster node ID")
			continue
		}
		views[report.Map] = append(views[report.Map], i.ID)
		if missing := live(g, report.Missing); len(missing) > 0 {
			f.Fail(i.Name(), "does not know", names(g, missing))
		}
		if len(report.Strangers) > 0 {
			f.Fail(i.Name(), "knows", names(g, report.Strangers)+" from outside this cluster's layout")
		}
	}
	if len(views) > 1 && !g.Moving {
		var factions []string
		for _, digest := range slices.Sorted(maps.Keys(views)) {
			factions = append(factions, names(g, views[digest]))
		}
		f.Fail("servers disagree on slot ownership:", strings.Join(factions, " versus "))
	}
}

// checkBus checks both directions of each pair, which use separate bus links (hazard R3).
func checkBus(g health.Group, f *health.Finding) {
	up := health.Live(g.Servers)
	f.Want = "all servers reach each other on the cluster bus"
	f.Seen = text.Count(len(up)*(len(up)-1), "pair") + " connected"
	for _, i := range up {
		f.RelyOn(i)
		if silent := live(g, slices.Concat(ReportOf(i).Failing, ReportOf(i).Unreached)); len(silent) > 0 {
			f.Fail(i.Name(), "cannot reach", names(g, silent), fmt.Sprintf("on the cluster bus (server port + %d)", fleet.BusOffset))
		}
	}
}

// checkMasters checks that a majority of masters survives any one node's loss (hazards R1, R2).
func checkMasters(g health.Group, f *health.Finding) {
	masters, on := voters(g), votersOn(g)
	for _, s := range masters {
		f.RelyOn(s.Master)
	}
	f.Want = "no node has half of the masters, or two copies of a shard"
	f.Seen = fmt.Sprintf("%s on %s", text.Count(len(masters), "master"), text.Count(len(on), "node"))
	for _, node := range Crowded(g) {
		f.Fail(fmt.Sprintf("%s has %d of the %d masters", node, on[node], len(masters)))
	}
	for _, s := range g.Shards {
		for n, i := range s.Servers {
			if slices.ContainsFunc(s.Servers[:n], func(o *health.Instance) bool { return o.Node == i.Node }) {
				f.Fail(fmt.Sprintf("%s has two copies of shard %d", i.Node, s.Number))
			}
		}
	}
}

// Crowded returns the nodes that run several masters and at least half of all masters.
func Crowded(g health.Group) []string {
	on, all := votersOn(g), len(voters(g))
	return slices.DeleteFunc(slices.Sorted(maps.Keys(on)), func(node string) bool { return on[node] < 2 || 2*on[node] < all })
}

func votersOn(g health.Group) map[string]int {
	on := map[string]int{}
	for _, s := range voters(g) {
		on[s.Master.Node]++
	}
	return on
}

// voters returns the shards whose masters are running and own slots.
func voters(g health.Group) []health.Shard {
	return slices.DeleteFunc(slices.Clone(g.Shards), func(s health.Shard) bool { return len(ReportOf(s.Master).Slots) == 0 })
}
