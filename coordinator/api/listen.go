package api

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/sys/httpd"
)

// Serve serves the API and web UI until ctx is done. It binds to 127.0.0.1 instead of the host in
// address unless Consul ACLs deny anonymous changes.
func (s *Server) Serve(ctx context.Context, address string) {
	host, port, _ := net.SplitHostPort(address) // validated with the settings
	where, told := func() (string, bool) { return address, true }, false
	if ip, err := netip.ParseAddr(host); err != nil || !ip.IsLoopback() {
		where = func() (string, bool) {
			loopback := net.JoinHostPort("127.0.0.1", port)
			c, err := s.tokens.holder(ctx, consul.Anonymous)
			switch known := err == nil || !c.askedAt.IsZero(); {
			case !known:
				return loopback, false
			case !acts(c.Holder):
				return address, true
			case !told:
				told = true
				s.o.Log.Infof("the web UI and API listen on %s instead of %s, because Consul's ACLs allow anonymous changes to the fleet", loopback, address)
			}
			return loopback, true
		}
	}
	httpd.Serve(ctx, "the web UI and API", s.Handler(), s.o.TLS, where, s.o.Log)
}

// ServeMetrics serves /metrics without authentication until ctx is done.
func ServeMetrics(ctx context.Context, address string, metrics http.Handler, secure *tls.Config, log logrus.FieldLogger) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(time.Minute))
		metrics.ServeHTTP(w, r)
	})
	httpd.Serve(ctx, "the metrics", mux, secure, func() (string, bool) { return address, true }, log)
}
