package proxy

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// loadZone rereads zone_file, so that a new zone needs no reload. If the file is unreadable, the zone stays.
func (p *proxy) loadZone() {
	text, err := os.ReadFile(p.Config.ZoneFile)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err == nil {
		p.fileZone = strings.TrimRight(string(text), "\r\n")
	} else if p.zoneErr == nil {
		p.Log.WithError(err).Warn("cannot read the proxy's zone; check zone_file in proxy.toml")
	}
	p.zoneErr = err
}

// zone returns the proxy's zone, or "".
func (p *proxy) zone() string {
	zone := cmp.Or(p.Config.Zone, p.fileZone)
	for _, route := range p.routes {
		zone = cmp.Or(zone, route.ProxyZones[p.Config.Name])
	}
	return zone
}

// applyZone passes the proxy's zone to the watcher. It returns why prefer_local_reads has no effect, or "".
func (g *group) applyZone() (why string) {
	zone := g.p.zone()
	g.watcher.SetZone(zone)
	if !g.watcher.PreferLocalReads || time.Since(g.p.started) < tickInterval { // a saved or inherited route may lack zones
		return ""
	}
	if why = noLocalReads(g.route, zone); why != "" && why != g.report.NoLocalReads {
		g.Log.Warn("prefer_local_reads has no effect: " + why)
	}
	return why
}

func noLocalReads(route fleet.Route, zone string) string {
	zones := slices.Compact(slices.Sorted(maps.Values(route.Zones)))
	switch named := slices.DeleteFunc(slices.Clone(zones), func(z string) bool { return z == "" }); {
	case zone == "":
		return "the proxy has no zone; set zone in proxy.toml or, on Kubernetes, label its node"
	case len(zones) == 0:
		return "the proxy has not received the servers' zones; check Consul and the coordinators"
	case len(named) == 0:
		return "the group's nodes have no zones; set zone in their agent.toml"
	case !slices.Contains(named, zone):
		return fmt.Sprintf("the proxy is in zone %q, and the group has servers only in %s; correct the zone, or add a server",
			zone, strings.Join(named, ", "))
	}
	return ""
}

// mergeZones returns the zones of a route, and the cached ones of servers for which it has no entry. A route lacks the
// nodes that have no report.
func mergeZones(cached, route fleet.Route) map[string]string {
	zones := map[string]string{}
	for _, s := range route.Servers {
		if zone, known := cached.Zones[s.Node]; known {
			zones[s.Node] = zone
		}
	}
	if len(zones) == 0 {
		return route.Zones
	}
	maps.Copy(zones, route.Zones)
	return zones
}
