// Package metrics measures the node's servers and sentinels. Service serves the results on the agent's port, and provides
// that port's certificate.
//
// Exporter provides Prometheus metrics with the names, types and labels of github.com/oliver006/redis_exporter, so
// existing dashboards and rules work. It queries the instances at scrape time, on connections of its own.
//
// usageRecorder keeps the servers' statistics for an hour. It uses the results of the agent's polls, and also samples the
// master of each replica, so that the history outlasts the master's node.
//
// Meter measures what rollout gates need: error rate, latency, free memory, and disk space and speed. It runs only while
// the goal requests it. CapacityMeter always runs, and finds what a server is running out of.
package metrics

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/secrets"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/httpd"
	"github.com/redfleet/redfleet/internal/sys/metrics"
)

// Service holds the state shared by the agent's main loop and scrapes. Neither blocks the other.
type Service struct {
	Config specfile.AgentConfig
	// Version is the version of redfleet.
	Version string
	// Observer and Secrets are used only by Update.
	Observer *observe.Observer
	Secrets  *secrets.Cache
	Now      func() time.Time

	instances Exporter
	usage     usageRecorder
	// masters holds the connections for usage to the master of each server.
	masters Exporter
	// mastersInUse makes their users take turns, because a master at maxclients accepts no second connection.
	mastersInUse sync.Mutex
	// consulUp is true while the goal watch works.
	consulUp atomic.Bool
	// polledAt is when the last poll finished, in Unix milliseconds.
	polledAt atomic.Int64
	// issuer signs the HTTPS certificate.
	issuer atomic.Pointer[pki.Issuer]
}

// Handle adds the routes of the metrics and statistics to mux.
func (svc *Service) Handle(mux *http.ServeMux) {
	mux.Handle("GET /metrics", httpd.RequireTLS(metrics.Handler(svc.collectMetrics)))
	mux.Handle("GET "+UsagePath, httpd.RequireTLS(svc.usage.Handler(svc.Now, svc.instances.SlowLog)))
	mux.Handle("GET "+connectionsPath, httpd.RequireTLS(connectionsHandler(svc.Now, &svc.masters, &svc.mastersInUse)))
}

// SetConsulUp records whether the goal watch works.
func (svc *Service) SetConsulUp(up bool) { svc.consulUp.Store(up) }

// Record adds a poll of an instance to the statistics. info is nil unless a server has responded.
func (svc *Service) Record(g fleet.InstanceGoal, info *redis.Info) {
	svc.usage.Record(svc.Now(), g, info)
}

// Disconnect closes the connections to all instances.
func (svc *Service) Disconnect() {
	svc.instances.Set(nil)
	svc.masters.Set(nil)
}

// Update updates the exporter's targets and their passwords.
func (svc *Service) Update(goal *fleet.Goal, seen map[fleet.InstanceID]observe.Seen) {
	svc.polledAt.Store(svc.Now().UnixMilli())
	if goal == nil {
		svc.Disconnect()
		return
	}
	svc.shareIssuer(goal)
	var targets, masters []Target
	for _, g := range goal.Instances {
		// An instance that was never installed does not count as down.
		if s := seen[g.ID]; g.Assigned != fleet.Running || s.Facts.Identity == "" && s.Facts.Problem == "" && !s.Unmoved {
			continue
		}
		t := Target{ID: g.ID, Group: g.Group, Kind: g.Kind, Addr: g.Addr, Password: svc.Secrets.Of(g).Shown, Way: g.TLS,
			Network: svc.Observer.Via(g).For(fleet.ForMetrics, svc.Secrets.OwnUsers(g))}
		if g.Kind == fleet.KindRedis && !seen[g.ID].Unmoved {
			t.Dir = apply.Dir(svc.Config.DataDir, g.ID)
		}
		if g.Cluster != nil {
			_, shard := g.Cluster.Own()
			t.Shard = strconv.Itoa(shard.Number)
		}
		targets = append(targets, t)
		t.Addr = svc.usage.Master(svc.Now(), g.ID)
		t.Network = svc.Observer.Via(g)
		if t.Addr != (fleet.Addr{}) {
			masters = append(masters, t)
		}
	}
	svc.instances.Set(targets)
	svc.masters.Set(masters)
}

// SampleMasters measures the master of each server for the statistics, until ctx is done.
func (svc *Service) SampleMasters(ctx context.Context) error {
	for ctxtime.Sleep(ctx, time.Second) == nil {
		svc.mastersInUse.Lock()
		svc.masters.Each(func(t Target, master *redis.StatsClient) { svc.usage.Sample(ctx, svc.Now, t.ID, master) })
		svc.mastersInUse.Unlock()
	}
	return nil
}

// collectMetrics gathers the samples for a scrape.
func (svc *Service) collectMetrics(ctx context.Context, out metrics.Samples) {
	out = out.With("fleet", svc.Config.Fleet, "node", svc.Config.Node)
	out.With("version", svc.Version, "goversion", runtime.Version()).
		Gauge("redfleet_agent_build_info", "Always 1; the labels identify the running binary.", 1)
	out.Flag("redfleet_agent_consul_up",
		"1 while the agent can read its goal in Consul. A connection that hangs without an error can go unnoticed for 10 minutes.", svc.consulUp.Load())
	if polled := svc.polledAt.Load(); polled != 0 {
		out.Gauge("redfleet_agent_last_look_timestamp_seconds", "Unix time of the agent's last poll of its instances. An idle agent polls every second.", float64(polled)/1e3)
	}
	svc.instances.Collect(ctx, out)
}

// MetricsURL returns the metrics URL for use by other hosts.
func (svc *Service) MetricsURL() string {
	host, port, _ := net.SplitHostPort(svc.Config.HTTP)
	if ip, _ := netip.ParseAddr(host); host == "" || ip.IsUnspecified() {
		host = svc.Config.Address
	}
	if svc.Config.HTTPS {
		return "https://" + net.JoinHostPort(host, port) + "/metrics"
	}
	return "http://" + net.JoinHostPort(host, port) + "/metrics"
}
