package agent

import (
	"context"
	"net"
	"net/netip"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redfleet/redfleet/agent/export"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/usage"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/metrics"
)

// metricsState is the state shared by the main loop and metrics scrapes. Neither blocks the other.
type metricsState struct {
	version   string
	instances export.Exporter
	usage     usage.Recorder
	// masters holds the connections for usage to the master of each server.
	masters export.Exporter
	// mastersInUse makes their users take turns, because a master at maxclients accepts no second connection.
	mastersInUse sync.Mutex
	// consulUp is true while the goal watch works.
	consulUp atomic.Bool
	// polledAt is when the last poll finished, in Unix milliseconds.
	polledAt atomic.Int64
	// issuer signs the HTTPS certificate.
	issuer atomic.Pointer[pki.Issuer]
}

// updateExporter updates the exporter's targets and their passwords.
func (a *agent) updateExporter(seen map[fleet.InstanceID]observe.Seen) {
	a.exported.polledAt.Store(a.now().UnixMilli())
	if a.goal == nil {
		a.exported.instances.Set(nil)
		a.exported.masters.Set(nil)
		return
	}
	a.exportIssuer()
	var targets, masters []export.Target
	for _, g := range a.goal.Instances {
		// An instance that was never installed does not count as down.
		if s := seen[g.ID]; g.Assigned != fleet.Running || s.Facts.Identity == "" && s.Facts.Problem == "" && !s.Unmoved {
			continue
		}
		t := export.Target{ID: g.ID, Group: g.Group, Kind: g.Kind, Addr: g.Addr, Password: a.secrets.Of(g).Shown, Way: g.TLS,
			Network: a.observer.Via(g).For(fleet.ForMetrics, a.secrets.OwnUsers(g))}
		if g.Cluster != nil {
			_, shard := g.Cluster.Own()
			t.Shard = strconv.Itoa(shard.Number)
		}
		targets = append(targets, t)
		t.Addr = a.exported.usage.Master(a.now(), g.ID)
		t.Network = a.observer.Via(g)
		if t.Addr != (fleet.Addr{}) {
			masters = append(masters, t)
		}
	}
	a.exported.instances.Set(targets)
	a.exported.masters.Set(masters)
}

// sampleMasters measures the master of each server for the statistics, until ctx is done.
func (a *agent) sampleMasters(ctx context.Context) error {
	for !a.outside.NoSampling && ctxtime.Sleep(ctx, time.Second) == nil {
		a.exported.mastersInUse.Lock()
		a.exported.masters.Each(func(t export.Target, master *redis.StatsClient) { a.exported.usage.Sample(ctx, a.now, t.ID, master) })
		a.exported.mastersInUse.Unlock()
	}
	return nil
}

// collectMetrics gathers the samples for a scrape.
func (a *agent) collectMetrics(ctx context.Context, out metrics.Samples) {
	e := &a.exported
	out = out.With("fleet", a.cfg.Fleet, "node", a.cfg.Node)
	out.With("version", e.version, "goversion", runtime.Version()).Gauge("redfleet_agent_build_info", "Always 1; the labels identify the running binary.", 1)
	out.Flag("redfleet_agent_consul_up",
		"1 while the agent can read its goal in Consul. A connection that hangs without an error can go unnoticed for 10 minutes.", e.consulUp.Load())
	if polled := e.polledAt.Load(); polled != 0 {
		out.Gauge("redfleet_agent_last_look_timestamp_seconds", "Unix time of the agent's last poll of its instances. An idle agent polls every second.", float64(polled)/1e3)
	}
	e.instances.Collect(ctx, out)
}

// metricsURL returns the metrics URL for use by other hosts.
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
