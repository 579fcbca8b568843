package fleetstatus

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// CheckProxies passes when at least one proxy routes to the master, and no running proxy routes
// elsewhere, leaves its clients without replies, is unable to serve named users, or ignores synchronous durability.
// Listed for groups that a proxy serves.
// See: docs/operations/troubleshooting.md#proxy-problems
const CheckProxies = "proxies"

// SynchronousScope is printed with the addresses of a synchronous group.
const SynchronousScope = "only a proxy's write port has synchronous durability; direct clients and the read port do not"

// WithProxies adds the proxies and their checks to each assessment. The coordinator's own
// assessment omits them, because a proxy can run on any host and must not block operations.
func WithProxies(state fleet.State, groups []fleet.Assessment) []fleet.Assessment {
	groups, names := slices.Clone(groups), slices.Sorted(maps.Keys(state.Proxies))
	for i := range groups {
		a, faulty := &groups[i], false
		for _, name := range names {
			rec := state.Proxies[name]
			if at := slices.IndexFunc(rec.Report.Groups, func(g fleet.ProxyGroup) bool { return g.Group == a.Name }); at >= 0 {
				p, wrong := assessProxy(state, *a, name, rec.Report.Groups[at])
				a.Proxies, faulty = append(a.Proxies, p), faulty || wrong
				if p.NoLocalReads != "" {
					a.Warnings = append(slices.Clip(a.Warnings), "prefer_local_reads has no effect on proxy "+name+": "+p.NoLocalReads)
				}
			}
		}
		if len(a.Proxies) > 0 && (a.Site == nil || a.Site.State.Serves()) { // a dormant site has no master to route to
			a.Checks = append(slices.Clip(a.Checks), proxiesCheck(*a, faulty))
			a.Checks = append(a.Checks, virtualAddressChecks(state, *a)...)
		}
	}
	return groups
}

// assessProxy returns a proxy's status for one group, and whether it fails the check even if other proxies work.
func assessProxy(state fleet.State, a fleet.Assessment, name string, g fleet.ProxyGroup) (_ fleet.ProxyStatus, faulty bool) {
	rec := state.Proxies[name]
	p, faulty := proxyStatus(rec, g, masters(a))
	switch why := proxyFault(state, a, rec.Report, g); {
	case g.Unanswered != "" && rec.Alive && rec.Report.State == fleet.ProxyServing:
		p.OK, p.Why, faulty = false, "does not answer: "+g.Unanswered, true
	case why != "" && rec.Alive && rec.Report.State == fleet.ProxyServing:
		p.OK, p.Why, faulty = false, why, true
	case p.OK && onOfflineNode(state, name):
		p.Why = lastReported
	case p.OK && a.InSync != nil && a.InSync.Waiting == "":
		p.ConfirmationMS = g.ConfirmationMS
	}
	return p, faulty
}

// proxyFault returns why a proxy serves a group incorrectly even if it routes to the master, or "".
func proxyFault(state fleet.State, a fleet.Assessment, r fleet.ProxyReport, g fleet.ProxyGroup) string {
	const unsafe = "does not hold replies for the in-sync set, so its writes can be lost: "
	switch lockout := state.ProxyLockout(g); {
	case a.InSync != nil && !g.Synchronous && g.Port != 0:
		return unsafe + "its route is out of date; check its connection to Consul"
	case lockout != "":
		return "cannot serve named users: " + lockout
	}
	return ""
}

const lastReported = "as last reported; its node's agent is offline"

// onOfflineNode reports whether a proxy has the name of a node whose agent is offline. The proxy may still run, or
// may be dead: its session outlives it by up to 30 s.
func onOfflineNode(state fleet.State, proxy string) bool {
	_, isNode := state.Reports[proxy]
	return isNode && !health.IsOnline(state, proxy)
}

// masters returns the addresses of the group's masters, or nil if any is unknown.
func masters(a fleet.Assessment) (out []fleet.Addr) {
	if a.Master != nil {
		return []fleet.Addr{a.Master.Addr}
	}
	for _, s := range a.Shards {
		if s.Master == nil {
			return nil
		}
		out = append(out, s.Master.Addr)
	}
	return out
}

func proxyStatus(rec fleet.ProxyRecord, g fleet.ProxyGroup, masters []fleet.Addr) (_ fleet.ProxyStatus, misleads bool) {
	r := rec.Report
	p := fleet.ProxyStatus{Name: r.Name, State: string(r.State), Local: r.Local,
		Virtual: r.Virtual, Outside: r.Outside, Version: r.Version, Zone: r.Zone}
	if host := r.Address; g.Port != 0 { // 0 until the proxy learns the group's port
		p.Address = fleet.Addr{Host: host, Port: g.Port}
		p.ReadAddress = fleet.Addr{Host: host, Port: g.ReadPort}
	}
	switch {
	case r.State == fleet.ProxyStopped:
		return p, false
	case !rec.Alive:
		p.State, p.Why = string(fleet.ProxyGone), "its Consul session has ended"
		return p, false
	case r.State == fleet.ProxyServing:
		p.State = string(g.State)
		p.Why, p.NoLocalReads = g.Why, g.NoLocalReads
		p.OK = g.State == fleet.RouteActive || g.State == fleet.RouteIdle
	}
	p.Masters = g.Masters
	for _, m := range g.Masters {
		if g.State == fleet.RouteActive && len(masters) > 0 && !slices.Contains(masters, m) {
			p.OK, p.Why = false, fmt.Sprintf("its target %s is not a known master", m)
			return p, true
		}
	}
	return p, false
}

// proxiesCheck passes if one proxy is OK, unless another is faulty: it routes to the wrong server or has a proxyFault.
func proxiesCheck(a fleet.Assessment, faulty bool) fleet.Check {
	c := fleet.Check{Name: CheckProxies, Group: a.Name, Want: "a running proxy that routes to the master, and none that routes elsewhere"}
	if len(a.Users) > 0 {
		c.Want += " or cannot serve named users"
	}
	if a.InSync != nil {
		c.Want += " or does not hold replies"
	}
	var seen []string
	ended := false
	for _, p := range a.Proxies {
		c.OK = c.OK || p.OK && !faulty
		ended = ended || p.State == string(fleet.ProxyGone) || p.State == string(fleet.ProxyStopped)
		state := fleet.RouteStatus(p.State).DisplayName()
		if p.Why != "" {
			state += " (" + p.Why + ")"
		}
		seen = append(seen, p.Name+" is "+state)
	}
	c.Seen = strings.Join(seen, ", ")
	if ended {
		c.Want += "; to remove a decommissioned proxy, run redfleet proxy forget NAME"
	}
	return c
}
