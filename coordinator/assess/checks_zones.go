package assess

import (
	"fmt"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// checkSpread checks that the master and its promotable, in-sync replicas span several zones if the
// group's nodes do. A failover can undo the spread that the spec intended.
func (v *view) checkSpread(f *finding) {
	f.want = "usable copies in more than one zone, if the nodes span zones"
	all := v.zonesOf(v.servers)
	switch {
	case len(all) < 2:
		f.seen = "the nodes do not span zones"
		return
	case v.master == nil:
		f.fail("no server is master")
		return
	}
	copies := filter(live(v.servers), v.canServeAsMaster)
	f.relyOn(live(v.servers)...)
	zones := v.zonesOf(copies)
	f.seen = "in zones " + text.List(zones) + v.zoneRisk()
	if len(zones) > 1 || len(copies) == 0 {
		return
	}
	elsewhere := filter(v.servers, func(m *member) bool { return !slices.Contains(zones, m.rec.Report.Zone) })
	f.fail(fmt.Sprintf("all usable copies are in zone %s (%s) and would be lost with it; check %s",
		text.List(zones), text.List(nodesOf(copies)), text.List(nodesOf(elsewhere))))
}

// indispensableZones returns the zones of a Sentinel group that have so many of its nodes that the others could not
// fail over or accept writes. That fails no check, because it cannot be avoided with two zones.
func (v *view) indispensableZones() (places []string) {
	all := slices.Concat(v.servers, v.sentinels)
	zones := v.zonesOf(all)
	if !v.votes || len(zones) < 2 {
		return nil
	}
	sentinels, servers := max(v.g.Sentinel.Quorum, fleet.Majority(len(v.sentinels))), 1
	if v.g.IsSynchronous() {
		servers = fleet.Majority(len(v.servers))
	} else if v.master != nil {
		servers += v.master.inst.Redis.MinReplicas
	}
	for _, zone := range zones {
		outside := func(m *member) bool { return m.rec.Report.Zone != zone }
		inside := slices.DeleteFunc(slices.Clone(all), outside)
		shared := slices.ContainsFunc(inside, func(m *member) bool { return m.node != inside[0].node })
		if shared && (len(filter(v.sentinels, outside)) < sentinels || len(filter(v.servers, outside)) < servers) {
			places = append(places, "zone "+zone)
		}
	}
	return places
}

// zoneRisk returns a clause that names the indispensable zones, or "".
func (v *view) zoneRisk() string {
	if places := v.indispensableZones(); len(places) > 0 {
		return "; the group would not survive the loss of " + text.Either(places)
	}
	return ""
}

// canServeAsMaster reports whether m is the master or a promotable replica in sync with it. A replica that only
// awaits a module counts too, or this check would block the rollout that loads it.
func (v *view) canServeAsMaster(m *member) bool {
	r := m.inst.Redis
	if m == v.master {
		return true
	}
	inSync := r.Role == fleet.RoleReplica && r.Master == v.master.addr && r.Link == "up"
	return inSync && (r.ReplicaPriority > 0 || r.AwaitsModules)
}

func (v *view) zonesOf(members []*member) []string {
	zones := map[string]bool{}
	for _, m := range members {
		if z := m.rec.Report.Zone; z != "" {
			zones[z] = true
		}
	}
	return slices.Sorted(maps.Keys(zones))
}
