package assess

import (
	"fmt"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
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
	f.seen = "in zones " + health.List(zones)
	if len(zones) > 1 || len(copies) == 0 {
		return
	}
	elsewhere := filter(v.servers, func(m *member) bool { return !slices.Contains(zones, m.rec.Report.Zone) })
	f.fail(fmt.Sprintf("all usable copies are in zone %s (%s) and would be lost with it; check %s",
		health.List(zones), health.List(nodesOf(copies)), health.List(nodesOf(elsewhere))))
}

// canServeAsMaster reports whether m is the master or a promotable replica in sync with it. A replica that only
// awaits a module counts too, or this check would block the rollout that loads it.
func (v *view) canServeAsMaster(m *member) bool {
	r := m.inst.Redis
	return m == v.master || r.Role == fleet.RoleReplica && r.Master == v.master.addr && r.Link == "up" &&
		(r.ReplicaPriority > 0 || r.AwaitsModules)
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
