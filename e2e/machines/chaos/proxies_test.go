//go:build e2e

package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/drill/history"
	"github.com/redfleet/redfleet/internal/fleet"
)

// joinProxies starts a proxy on each node.
func (r *run) joinProxies(ctx context.Context) {
	r.Each(r.t, r.Nodes, func(n *machine.Node) error { return machinetest.Try(ctx, n, "redfleet", "join", "--proxy") })
}

// proxyOn returns the group's write address on n's proxy. All shards share one port.
func (g group) proxyOn(n *machine.Node) string {
	port := g.port
	if g.shard > 0 {
		port = machinetest.RedisPort
	}
	return fmt.Sprintf("%s:%d", n.Address, port+fleet.ProxyOffset)
}

// proxyKinds returns the proxy faults. Killing a proxy disconnects its clients. The other faults
// only delay them.
func proxyKinds() []kind {
	return []kind{
		{"kill proxy", sometimes, func(_ context.Context, r *run) (*fault, error) {
			n := r.randomNode()
			f := killed([]unitRef{{node: n, unit: proxyUnit}}, harmless)
			f.takes = []string{n.Name}
			return f, nil
		}},
		{"freeze proxy", sometimes, func(_ context.Context, r *run) (*fault, error) {
			return frozen([]unitRef{{node: r.randomNode(), unit: proxyUnit}}, 3*time.Second, harmless), nil
		}},
		{"freeze proxy over a failover", sometimes, func(_ context.Context, r *run) (*fault, error) {
			f, stop := r.switchover(r.groups[r.random.IntN(len(r.groups))].group), frozen([]unitRef{{node: r.randomNode(), unit: proxyUnit}}, 0, nil)
			move := f.start
			f.target, f.heal = stop.target+", "+f.target, stop.heal
			f.start = func(ctx context.Context) error { return errors.Join(stop.start(ctx), move(ctx)) }
			return f, nil
		}},
		{"reload proxies", sometimes, func(_ context.Context, r *run) (*fault, error) {
			return &fault{target: "all machines", claim: harmless, heal: nothing, hold: time.Second, start: func(ctx context.Context) error {
				return machinetest.Parallel(r.Nodes, func(n *machine.Node) error { return machinetest.Try(ctx, n, "systemctl", "reload", proxyUnit) })
			}}, nil
		}},
		{"restart proxies", sometimes, func(_ context.Context, r *run) (*fault, error) {
			f := restarted(r.everywhere(proxyUnit))
			f.claim = harmless
			return f, nil
		}},
	}
}

// stoppedProxies returns the nodes whose proxies the fault takes down.
func (f *fault) stoppedProxies() []string {
	nodes := f.takes
	for _, t := range f.touches {
		if t.Unit == "" {
			nodes = append(nodes, t.Node)
		}
	}
	return nodes
}

// proxyFigures formats the totals of the writers that use proxies. The "planned" figures cover
// faults that claim no errors or no loss. proxy_cut_ms is the longest time that a partitioned
// node's proxy acknowledged writes.
func proxyFigures(r history.Result) string {
	var longest time.Duration
	for _, k := range r.Kinds() {
		for _, held := range k.Groups {
			if held.Claim.Lost == 0 {
				longest = max(longest, held.Found.Proxied.Longest)
			}
		}
	}
	p := r.Total.Proxied
	lost, failed := r.ProxiedAgainstClaim()
	return fmt.Sprintf("proxy_acked=%d proxy_failed=%d proxy_in_doubt=%d proxy_failed_planned=%d proxy_lost=%d proxy_lost_planned=%d proxy_doubled=%d "+
		"proxy_wait_planned_ms=%d proxy_cut_ms=%d", p.Acknowledged, p.Failed, p.InDoubt, failed, p.Lost, lost, p.Twice, longest.Milliseconds(), p.Isolated.Milliseconds())
}

// logProxyErrors logs the errors that writers got from proxies during faults that should cause none.
func logProxyErrors(t *testing.T, h history.History, r history.Result) {
	for _, row := range r.Rows[1:] {
		for _, g := range h.Groups {
			if !slices.ContainsFunc(row.Fault.Claims, func(c history.Claim) bool { return c.Group == g.Name && c.Unnoticed }) {
				continue
			}
			errs := map[string]int{}
			for _, w := range g.Proxied.Writes {
				if !w.Acknowledged() && w.End >= row.From && w.End < row.To && !slices.Contains(row.Fault.Takes, w.Node) {
					errs[w.Writer+" "+string(w.Class)]++
				}
			}
			if len(errs) > 0 {
				t.Logf("fault %d, group %s: %v", row.Fault.Number, g.Name, errs)
			}
		}
	}
}
