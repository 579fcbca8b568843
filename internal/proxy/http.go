package proxy

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/proxy/relay"
	"github.com/redfleet/redfleet/internal/specfile"
)

// ReadyURL is where a proxy says whether clients may be sent to it.
func ReadyURL(c specfile.ProxyConfig) string {
	host, port, _ := net.SplitHostPort(c.HTTP)
	if ip, _ := netip.ParseAddr(host); host == "" || ip.IsUnspecified() {
		host = c.Address
	}
	return "http://" + net.JoinHostPort(host, port) + "/ready"
}

func (p *proxy) serveHTTP() (err error) {
	if p.web, err = p.listen("tcp", p.Config.HTTP); err != nil {
		return fmt.Errorf("%w; does another proxy run here? Else set address or http in proxy.toml", err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /ready", p.ready)
	mux.HandleFunc("GET /ready/{group}", p.ready)
	mux.HandleFunc("GET /metrics", p.metrics)
	server := &http.Server{Handler: mux, ReadTimeout: 5 * time.Second, WriteTimeout: 5 * time.Second}
	server.SetKeepAlivesEnabled(false)
	p.web.accepting.Go(func() { _ = server.Serve(p.web.Listener) }) // it ends with the listener
	return nil
}

func (p *proxy) served() []*group {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.groups
}

// ready is 200 where the group that is named is, or without a name any.
func (p *proxy) ready(w http.ResponseWriter, r *http.Request) {
	name, why := r.PathValue("group"), "it serves no such group"
	if slices.ContainsFunc(p.served(), func(g *group) bool {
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

// metrics are in the text format of Prometheus.
func (p *proxy) metrics(w http.ResponseWriter, _ *http.Request) {
	groups := p.served()
	stats := make([]relay.Stats, len(groups))
	for i, g := range groups {
		stats[i] = g.relay.Stats()
	}
	w.Header().Set("Content-Type", "text/plain; version=0.0.4")
	each := func(name, kind, help string, value func(g *group, s relay.Stats) int) {
		fmt.Fprintf(w, "# HELP redfleet_proxy_%s %s\n# TYPE redfleet_proxy_%[1]s %[3]s\n", name, help, kind)
		for i, g := range groups {
			fmt.Fprintf(w, "redfleet_proxy_%s{fleet=%q,proxy=%q,group=%q} %d\n", name, p.Config.Fleet, p.Config.Name, g.name, value(g, stats[i]))
		}
	}
	each("astray", "gauge", "1 while it has no master to lead to.", func(g *group, _ relay.Stats) int {
		if status, _ := g.status(); status.State == fleet.Astray {
			return 1
		}
		return 0
	})
	for _, m := range []struct {
		name, kind, help string
		of               func(relay.Stats) int
	}{
		{"clients", "gauge", "Connections of clients.", func(s relay.Stats) int { return s.Clients }},
		{"server_connections", "gauge", "Connections to servers.", func(s relay.Stats) int { return s.Links }},
		{"waiting_clients", "gauge", "Clients that wait for a server.", func(s relay.Stats) int { return s.Waiting }},
		{"buffered_bytes", "gauge", "Commands and replies in memory.", func(s relay.Stats) int { return s.Buffered }},
		{"clients_accepted_total", "counter", "Connections that were taken.", func(s relay.Stats) int { return s.Accepted }},
		{"clients_rejected_total", "counter", "Connections beyond max_clients.", func(s relay.Stats) int { return s.Rejected }},
		{"clients_evicted_total", "counter", "Connections that were closed for their memory.", func(s relay.Stats) int { return s.Evicted }},
		{"clients_tls_total", "counter", "Connections that began with TLS, which is refused.", func(s relay.Stats) int { return s.Encrypted }},
		{"commands_total", "counter", "Commands of clients.", func(s relay.Stats) int { return s.Commands }},
		{"commands_resent_total", "counter", "Commands that were not carried out, and sent again.", func(s relay.Stats) int { return s.Again }},
		{"commands_unsent_total", "counter", "Commands that found no server in time.", func(s relay.Stats) int { return s.Unsent }},
		{"commands_in_doubt_total", "counter", "Commands whose reply was lost.", func(s relay.Stats) int { return s.InDoubt }},
	} {
		each(m.name, m.kind, m.help, func(_ *group, s relay.Stats) int { return m.of(s) })
	}
}
