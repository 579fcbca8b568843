package consul_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
)

type traffic struct {
	requests    atomic.Int64
	connections atomic.Int64
}

// countingServer serves a fake Consul and counts its requests and connections.
func countingServer(t *testing.T, server *devconsultest.Server) (addr string, seen *traffic) {
	t.Helper()
	seen = &traffic{}
	handler := server.Handler()
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		seen.requests.Add(1)
		handler.ServeHTTP(w, r)
	}))
	srv.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			seen.connections.Add(1)
		}
	}
	srv.Start()
	t.Cleanup(func() {
		server.Close()
		srv.Close()
	})
	return strings.TrimPrefix(srv.URL, "http://"), seen
}
