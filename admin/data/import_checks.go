package data

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/internal/fleet"
)

// checkProxyMove refuses to move the proxy addresses of source to target unless their clients could log in there. It then
// reports what will stop working, and asks for confirmation. It changes nothing.
func (c *closure) checkProxyMove(ctx context.Context, target admin.LiveGroup, yes bool) error {
	s, source := c.s, c.source
	from, to := source.Spec.Name, target.Spec.Name
	blockers, err := accessBlockers(ctx, s, source, target)
	if err != nil {
		return err
	}
	refuse := func(blockers []string) error {
		return fmt.Errorf("nothing was changed: the proxies cannot move the clients of group %s to group %s:\n  - %s",
			from, to, strings.Join(blockers, "\n  - "))
	}
	if blockers = append(blockers, proxyMoveBlockers(source.Records, from, to)...); len(blockers) > 0 {
		return refuse(blockers)
	}
	preview, err := newMovePreview(ctx, source, target)
	if err != nil {
		return nothingChanged(err)
	}
	var sampling sync.WaitGroup
	if target.Servers.Cluster {
		sampling.Go(func() { preview.sampleCommands(ctx, source.Servers) })
	}
	clients, samples, err := inspect.SampleClients(ctx, s, source, inspect.MaxClients)
	if sampling.Wait(); err != nil {
		return err
	}
	c.pipelineWait = samples.LongestWait()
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
	for _, client := range clients.Clients {
		if client.Proxy == "" {
			direct = append(direct, strings.TrimSuffix(client.Address+" ("+client.Name+")", " ()"))
		}
	}
	if clients.Omitted > 0 {
		unlisted = fmt.Errorf("only the %d busiest were checked", inspect.MaxClients)
	}
	lines := []string{"Clients of the proxies will reconnect once, and then use group " + to + ".",
		"Direct clients cannot follow" + spec.DescribeHosts(direct, unlisted) + "."}
	if source.Spec.Topology == fleet.Sentinel {
		lines = append(lines, "Sentinel clients cannot follow"+spec.DescribeHosts(spec.SentinelClients(ctx, s, source.Records, from))+".")
	}
	if target.Servers.Cluster {
		lines = append(lines, preview.describeMisfits(samples)...)
	}
	lines = append(lines, preview.describeDurability()...)
	if source.Record.TLS.Secure() {
		lines = append(lines, "TLS clients must trust the fleet CA, because the proxies will use the issuer of group "+to+".")
	}
	s.UI.Progress(strings.Join(lines, "\n"))
	return s.Confirm(ctx, yes, fmt.Sprintf("Close group %s, and move its proxy addresses to group %s?", from, to))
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
