package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/traffic"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/proxy/relay"
)

// checkProxyMove refuses to move the proxy addresses of source to target unless their clients could log in there. It then
// reports what will stop working, and asks for confirmation. It changes nothing.
func (s *Session) checkProxyMove(ctx context.Context, source, target LiveGroup, yes bool) error {
	from, to := source.Spec.Name, target.Spec.Name
	blockers, err := s.accessBlockers(ctx, source, target)
	if err != nil {
		return err
	}
	refuse := func(blockers []string) error {
		return fmt.Errorf("nothing was changed: the proxies cannot move the clients of group %s to group %s:\n  - %s",
			from, to, strings.Join(blockers, "\n  - "))
	}
	if blockers = append(blockers, proxyMoveBlockers(source.World, from, to)...); len(blockers) > 0 {
		return refuse(blockers)
	}
	var misfits []string
	var sampling sync.WaitGroup
	if target.Servers.Cluster {
		sampling.Go(func() { misfits = describeMisfits(ctx, source, target.Spec) })
	}
	clients, err := s.sampleClients(ctx, source, maxClients)
	if sampling.Wait(); err != nil {
		return err
	}
	var direct []string
	var unlisted error
	for _, m := range clients.Missing {
		if m.Proxy != "" { // it counts as alive until its session expires
			blockers = append(blockers, "proxy "+m.Proxy+": "+m.Problem)
		} else {
			unlisted = fmt.Errorf("%s: %s", m.Server, m.Problem)
		}
	}
	if len(blockers) > 0 {
		return refuse(blockers)
	}
	for _, c := range clients.Clients {
		if c.Proxy == "" {
			direct = append(direct, strings.TrimSuffix(c.Address+" ("+c.Name+")", " ()"))
		}
	}
	if clients.Omitted > 0 {
		unlisted = fmt.Errorf("only the %d busiest were checked", maxClients)
	}
	lines := []string{"Clients of the proxies will reconnect once, and then use group " + to + ".",
		"Direct clients cannot follow" + describeHosts(direct, unlisted) + "."}
	if source.Spec.Topology == fleet.Sentinel {
		lines = append(lines, "Sentinel clients cannot follow"+describeHosts(s.sentinelClients(ctx, source.World, from))+".")
	}
	lines = append(lines, misfits...)
	if source.Spec.IsSynchronous() && !target.Spec.IsSynchronous() {
		lines = append(lines, "Synchronous durability ends: a failover of group "+to+" can lose acknowledged writes.")
	}
	if source.Record.TLS.Secure() {
		lines = append(lines, "TLS clients must trust the fleet CA, because the proxies will use the issuer of group "+to+".")
	}
	s.ui.Progress(strings.Join(lines, "\n"))
	return s.confirm(ctx, yes, fmt.Sprintf("Close group %s, and move its proxy addresses to group %s?", from, to))
}

// proxyMoveBlockers describes each proxy of source that could not serve its addresses from target.
func proxyMoveBlockers(st fleet.State, source, target string) (blockers []string) {
	for _, name := range slices.Sorted(maps.Keys(st.Proxies)) {
		p := st.Proxies[name]
		entry := func(group string) (g fleet.ProxyGroup, found bool) {
			i := slices.IndexFunc(p.Report.Groups, func(g fleet.ProxyGroup) bool { return g.Group == group })
			if i >= 0 {
				g = p.Report.Groups[i]
			}
			return g, i >= 0
		}
		old, concerned := entry(source)
		next, allowed := entry(target)
		var why string
		switch {
		case p.Problem != "":
			why = "has an unreadable report: " + p.Problem
		case !concerned:
			continue
		case !p.Alive || p.Report.State != fleet.ProxyServing:
			why = "is offline; start it, or if it was removed, run: redfleet proxy forget " + name
		case !p.Report.KnowsCutover:
			why = "is too old to move clients; upgrade redfleet on its host"
		case p.Report.Balancer.Host != "":
			why = "has balancer_host, which limits it to one group; remove the balancer settings from its proxy.toml, and add group " + target + " to groups"
		case !allowed:
			why = fmt.Sprintf("does not serve group %s; add it to groups in its proxy.toml, and reload the proxy", target)
		case len(old.Keys) > 0 && len(next.Keys) == 0:
			why = fmt.Sprintf("has no key for group %s; create one for both groups with redfleet key proxy, and restart the proxy", target)
		case next.State == fleet.RouteWrong:
			why = fmt.Sprintf("cannot serve group %s: %q", target, next.Why)
		default:
			continue
		}
		blockers = append(blockers, "proxy "+name+" "+why)
	}
	return blockers
}

// maxChecked limits the commands of each server that are checked against a cluster's rules.
const maxChecked = 30_000

// describeMisfits samples the commands of source, and describes those that the cluster target would refuse or split.
func describeMisfits(ctx context.Context, source LiveGroup, target fleet.GroupSpec) (lines []string) {
	servers, total := source.Servers, 0
	servers.Network.Timeout = topTimeout
	ctx, cancel := context.WithTimeout(ctx, 3*sampleTimeout)
	defer cancel()
	samples, failures := make([][]traffic.Command, len(servers.Addrs)), make([]error, len(servers.Addrs))
	var all sync.WaitGroup
	for i, addr := range servers.Addrs {
		all.Go(func() {
			samples[i], failures[i] = servers.Network.SampleCommands(ctx, addr, servers.Password,
				redis.SampleOptions{Window: traffic.ProxyWindow, MaxCommands: maxChecked, KeyOf: relay.KeyOf})
		})
	}
	all.Wait()
	for i, err := range failures {
		if total += len(samples[i]); err != nil {
			lines = append(lines, fmt.Sprintf("The commands on %s were not checked: %v.", servers.Addrs[i], err))
		}
	}
	databases, _ := strconv.Atoi(target.Config.Value("cluster-databases"))
	misfits := traffic.Misfits(samples, cmp.Or(databases, 1))
	for _, m := range misfits {
		effect, example := "The cluster would refuse ", ""
		if m.Split {
			effect = "The proxies would split, and no longer run atomically, "
		}
		if m.Keys != nil {
			example = ", such as " + strings.Join(m.Keys, " and ")
		}
		lines = append(lines, fmt.Sprintf("%s%s%s (seen %s).", effect, m.What, example, health.Count(m.Count, "time")))
	}
	if strings.ContainsAny(source.Spec.Config.Value("notify-keyspace-events"), "KE") {
		lines = append(lines, "The proxies would refuse subscriptions to keyspace events, which this group publishes.")
	}
	result := "and can have missed rare ones"
	if len(misfits) == 0 {
		result = "none of which a cluster would refuse; it can have missed rare ones"
	}
	return append(lines, fmt.Sprintf("The sample had %s, %s.", health.Count(total, "command"), result))
}

// inheritedAddressWarnings names the groups of spec whose proxy addresses another group has inherited.
func inheritedAddressWarnings(st fleet.State, spec fleet.Spec) (warnings []string) {
	groups := spec.WithDefaults().Groups
	for _, heir := range groups {
		for _, old := range st.Groups[heir.Name].ServedAddresses() {
			for _, g := range groups {
				apart := max(g.Port-old.Port, old.Port-g.Port)
				switch {
				case st.Groups[g.Name].ID == old.GroupID:
				case g.Name == old.Group:
					warnings = append(warnings, fmt.Sprintf("proxies will not serve group %s, because its proxy addresses "+
						"have led to group %s since a cutover; choose another name", g.Name, heir.Name))
				case apart == 0 || apart == fleet.ProxyReadOffset-fleet.ProxyOffset:
					warnings = append(warnings, fmt.Sprintf("a default proxy port of group %s leads to group %s, which took it "+
						"over from %s; choose another port, or set one in proxy.toml", g.Name, heir.Name, old.Group))
				}
			}
		}
	}
	return warnings
}
