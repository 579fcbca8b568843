package agent

import (
	"context"
	"net"
	"net/netip"
	"runtime"
	"strconv"
	"sync/atomic"

	"github.com/redfleet/redfleet/agent/export"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/metrics"
	"github.com/redfleet/redfleet/internal/pki"
)

// exported is what a scrape reads. It is shared with the loop, and neither waits for the other.
type exported struct {
	version   string
	instances export.Exporter
	// hearsConsul: the watch of its goal works.
	hearsConsul atomic.Bool
	// looked is when the loop last ended a look, in Unix milliseconds.
	looked atomic.Int64
	// issuer makes the certificate for https.
	issuer atomic.Pointer[pki.Issuer]
}

// export tells scrapes which instances are to run, and their passwords as of this look.
func (a *agent) export(seen map[fleet.InstanceID]observe.Seen) {
	a.exported.looked.Store(a.now().UnixMilli())
	if a.goal == nil {
		a.exported.instances.Set(nil)
		return
	}
	a.exportIssuer()
	targets := make([]export.Target, 0, len(a.goal.Instances))
	for _, g := range a.goal.Instances {
		// One that was never installed is not down.
		if s := seen[g.ID]; g.Assigned != fleet.Running || s.Facts.Identity == "" && s.Facts.Problem == "" && !s.Unmoved {
			continue
		}
		t := export.Target{Group: g.Group, Kind: g.Kind, Addr: g.Addr, Password: a.passwords[g.GroupID].Shown, Way: g.TLS, Network: a.observer.Via(g).For(fleet.ForMetrics, a.ownUsers(g))}
		if g.Cluster != nil {
			_, shard := g.Cluster.Own()
			t.Shard = strconv.Itoa(shard.Number)
		}
		targets = append(targets, t)
	}
	a.exported.instances.Set(targets)
}

// collect is a scrape.
func (a *agent) collect(ctx context.Context, out metrics.Samples) {
	e := &a.exported
	out = out.With("fleet", a.cfg.Fleet, "node", a.cfg.Node)
	out.With("version", e.version, "goversion", runtime.Version()).Gauge("redfleet_agent_build_info", "Always 1; the labels say which program runs.", 1)
	out.Flag("redfleet_agent_consul_up", "1 while the agent can read its goal in Consul.", e.hearsConsul.Load())
	if looked := e.looked.Load(); looked != 0 {
		out.Gauge("redfleet_agent_last_look_timestamp_seconds", "When it last looked at its instances, in Unix time; at rest it does each second.", float64(looked)/1e3)
	}
	e.instances.Collect(ctx, out)
}

// metricsURL is where another machine finds the metrics.
func (a *agent) metricsURL() string {
	host, port, _ := net.SplitHostPort(a.cfg.HTTP)
	if ip, _ := netip.ParseAddr(host); host == "" || ip.IsUnspecified() {
		host = a.cfg.Address
	}
	if a.cfg.HTTPS {
		return "https://" + net.JoinHostPort(host, port) + "/metrics"
	}
	return "http://" + net.JoinHostPort(host, port) + "/metrics"
}
