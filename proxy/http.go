package proxy

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"runtime"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/httpd"
	"github.com/redfleet/redfleet/internal/sys/metrics"
	"github.com/redfleet/redfleet/proxy/relay"
)

// ReadyURL returns the URL of a proxy's readiness check.
func ReadyURL(c specfile.ProxyConfig) string {
	host, port, _ := net.SplitHostPort(c.HTTP)
	if ip, _ := netip.ParseAddr(host); host == "" || ip.IsUnspecified() {
		host = c.Address
	}
	return "http://" + net.JoinHostPort(host, port) + "/ready"
}

func (p *proxy) serveHTTP() (err error) {
	if p.web, err = p.listen("tcp", p.Config.HTTP); err != nil {
		return fmt.Errorf("%w; check whether another proxy is running on this host, or set address or http in proxy.toml",
			err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /ready", p.serveReady)
	mux.HandleFunc("GET /ready/{group}", p.serveReady)
	mux.Handle("GET /metrics", httpd.RequireTLS(metrics.Handler(p.collectMetrics)))
	server := &http.Server{Handler: mux, ReadTimeout: 5 * time.Second, WriteTimeout: 5 * time.Second}
	server.SetKeepAlivesEnabled(false)
	// Serve returns when the listener closes.
	p.web.accepting.Go(func() { _ = server.Serve(httpd.DetectTLS(p.web.Listener, p.httpsConfig())) })
	return nil
}

func (p *proxy) currentGroups() []*group {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.groups
}

// serveReady responds with 200 if the named group is ready or, without a name, if any group is.
func (p *proxy) serveReady(w http.ResponseWriter, r *http.Request) {
	name, why := r.PathValue("group"), "the proxy serves no such group"
	if slices.ContainsFunc(p.currentGroups(), func(g *group) bool {
		if name != "" && name != g.name {
			return false
		}
		status, ready := g.status()
		why = fmt.Sprintf("group %s: %s", g.name, status.Why)
		return ready
	}) {
		fmt.Fprintln(w, "ready")
		return
	}
	http.Error(w, why, http.StatusServiceUnavailable)
}

// collectMetrics emits the proxy's metrics. The node label is the proxy name, which join sets to the node name.
func (p *proxy) collectMetrics(_ context.Context, out metrics.Samples) {
	out = out.With("fleet", p.Config.Fleet, "proxy", p.Config.Name, "node", p.Config.Name)
	out.With("version", p.Version, "goversion", runtime.Version()).Gauge("redfleet_proxy_build_info",
		"Always 1; the labels identify the running version.", 1)
	for _, g := range p.currentGroups() {
		out := out.With("group", g.name)
		status, _ := g.status()
		out.Flag("redfleet_proxy_astray", "1 while the proxy has no master to route to.", status.State == fleet.RouteWrong)
		collectStats(out, g.relay.Stats())
	}
}

func collectStats(out metrics.Samples, s relay.Stats) {
	out.Gauge("redfleet_proxy_clients", "Open client connections.", float64(s.Clients))
	out.Gauge("redfleet_proxy_server_connections", "Open server connections.", float64(s.Links))
	out.Gauge("redfleet_proxy_waiting_clients", "Clients waiting for a server.", float64(s.Waiting))
	out.Gauge("redfleet_proxy_buffered_bytes", "Size of the commands and replies in memory.", float64(s.Buffered))
	out.Counter("redfleet_proxy_clients_accepted_total", "Connections accepted.", float64(s.Accepted))
	out.Counter("redfleet_proxy_clients_rejected_total", "Connections rejected because of max_clients.",
		float64(s.Rejected))
	out.Counter("redfleet_proxy_clients_evicted_total", "Connections closed for using too much memory.",
		float64(s.Evicted))
	out.Counter("redfleet_proxy_clients_tls_total", "Connections that used TLS.", float64(s.Encrypted))
	out.Counter("redfleet_proxy_clients_uncertified_total",
		"Connections refused for a missing or invalid certificate, or for using plaintext.", float64(s.TLSRejected))
	out.Counter("redfleet_proxy_commands_total", "Commands received from clients.", float64(s.Commands))
	for locality, count := range s.Reads {
		out.With("locality", relay.Locality(locality).String()).Counter("redfleet_proxy_reads_total",
			"Commands of the read port, by whether their server is in the proxy's zone: local, remote or unknown.", float64(count))
	}
	out.Counter("redfleet_proxy_commands_resent_total", "Commands that were not executed and were sent again.",
		float64(s.Resent))
	out.Counter("redfleet_proxy_commands_unsent_total", "Commands that timed out waiting for a server.", float64(s.Unsent))
	out.Counter("redfleet_proxy_commands_in_doubt_total", "Commands whose reply was lost.", float64(s.InDoubt))
	out.Histogram("redfleet_proxy_command_duration_seconds",
		"Time from a command's arrival to its reply, including any wait for a master. Blocking commands are excluded.",
		s.Latency.Count, s.Latency.Seconds, s.Latency.Buckets())
	out.Gauge("redfleet_proxy_held_replies", "Replies waiting for the in-sync set of a synchronous group.", float64(s.HeldReplies))
	out.Histogram("redfleet_proxy_confirmation_duration_seconds", "Time for which a reply was held until the in-sync set had confirmed it.",
		s.Confirmation.Count, s.Confirmation.Seconds, s.Confirmation.Buckets())
}
