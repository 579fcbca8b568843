package metrics

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

// TestConnectionsAtMaxClients also checks that a caller without the password learns nothing.
func TestConnectionsAtMaxClients(t *testing.T) {
	t.Parallel()
	const password = proxytest.Password
	server := proxytest.Start(t)
	login, err := secret.NewPassword(password)
	errtest.Must(t, err)
	var masters Exporter
	masters.Set([]Target{{Addr: server.Addr, Password: login}})
	defer masters.Set(nil)
	masters.Each(func(_ Target, c *redis.StatsClient) { errtest.Must(t, c.Ping(t.Context())) })
	proxytest.LogIn(t, server.Addr.String()).Want("CLIENT SETNAME leaky", "+OK")
	server.Do("CONFIG", "SET", "maxclients", "1")

	handler := connectionsHandler(time.Now, &masters, &sync.Mutex{})
	var requested atomic.Value
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requested.Store(r.URL.String())
		handler.ServeHTTP(w, r)
	}))
	defer agent.Close()
	report := fleet.Report{HTTP: agent.Listener.Addr().String(), Address: "127.0.0.1"}

	if _, err := FetchConnections(t.Context(), nil, report, server.Addr, "wrong"); err == nil {
		t.Error("a wrong password was accepted")
	}
	for range 2 {
		sample, err := FetchConnections(t.Context(), nil, report, server.Addr, password)
		if got := fmt.Sprint(sample.Connections); err != nil || !sample.Master || !strings.Contains(got, "leaky") || strings.Contains(got, "redfleet") {
			t.Errorf("%s, %v", got, err)
		}
	}
	resp, err := http.Get(agent.URL + requested.Load().(string))
	errtest.Must(t, err)
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	plain, _ := secret.DecryptShared(strings.Trim(string(body), "\"\n"), password, resp.Request.URL.Query().Get("request"))
	if !strings.Contains(string(plain), "is a replay") || strings.Contains(string(plain), "leaky") {
		t.Errorf("a repeated request got %s", plain)
	}
}
