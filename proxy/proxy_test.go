package proxy_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

// site is a Consul that has the route to one server.
type site struct {
	t       *testing.T
	address string
	consul  *consul.Client
	keys    fleet.Keys
	// tls is passed to every run.
	tls *proxy.TLSHandover
	// realTimeouts makes the proxy give up on a frozen process as soon as it does in production.
	realTimeouts bool
}

func newSite(t *testing.T) site {
	t.Helper()
	s := site{t: t, keys: fleet.KeysOf("shop")}
	_, s.address = devconsultest.Start(t, devconsul.Options{})
	var err error
	if s.consul, err = consul.New(consul.Options{Address: s.address}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.consul.Close)
	route, _ := records.Encode(proxytest.RouteOf(fleet.Replication, []proxytest.Server{proxytest.Start(t)}, nil))
	if _, err := s.consul.Txn(t.Context(), consul.Set(s.keys.Route("main"), route)); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s site) config(name string) specfile.ProxyConfig {
	port := func() int { return redistest.FreePort(s.t, proxytest.Host) }
	dir := s.t.TempDir()
	return specfile.ProxyConfig{Fleet: "shop", Name: name, Address: proxytest.Host, HTTP: fmt.Sprint(proxytest.Host, ":", port()), StateDir: dir,
		Consul: specfile.ConsulConfig{Address: s.address},
		Group:  map[string]specfile.ProxyGroupConfig{"main": {Port: port(), ReadPort: port(), Socket: filepath.Join(dir, "s")}}}.WithDefaults()
}

func addressOf(c specfile.ProxyConfig) string {
	return fmt.Sprint(c.Address, ":", c.Group["main"].Port)
}

// run starts a proxy and returns functions that stop or replace it.
func (s site) run(c specfile.ProxyConfig, inherited *os.File) (stop, replace func() *os.File) {
	ctx, cancel := context.WithCancel(context.Background())
	replaced, left := make(chan struct{}), make(chan *os.File, 1)
	timeout := waittest.Limit
	if s.realTimeouts || c.Consul.Address != s.address { // shutdown would wait that long for an unreachable Consul
		timeout = 0
	}
	go func() {
		f, err := proxy.Run(ctx, proxy.Options{Config: c, Version: "1.0", Log: proxytest.DiscardLog(), Inherited: inherited,
			Replace: replaced, Timeout: timeout, TLS: s.tls})
		if err != nil {
			s.t.Error(err)
		}
		left <- f
	}()
	ended := sync.OnceValue(func() *os.File { return <-left })
	stop = func() *os.File { cancel(); return ended() }
	s.t.Cleanup(func() { _ = stop().Close() })
	return stop, func() *os.File { close(replaced); return ended() }
}

func get(c specfile.ProxyConfig, path string) (status int, text string) {
	answer, err := http.Get("http://" + c.HTTP + path)
	if err != nil {
		return 0, err.Error()
	}
	defer answer.Body.Close()
	body, _ := io.ReadAll(answer.Body)
	return answer.StatusCode, string(body)
}

func (s site) awaitReady(c specfile.ProxyConfig) {
	s.t.Helper()
	waittest.For(s.t, waittest.Limit, "the proxy is ready", func() bool { status, _ := get(c, "/ready/main"); return status == http.StatusOK })
}

// await waits until the summary of a proxy's report and services starts with want.
func (s site) await(name, want string) {
	s.t.Helper()
	var got string
	defer func() {
		if s.t.Failed() {
			s.t.Log("last: " + got)
		}
	}()
	waittest.For(s.t, waittest.Limit, want, func() bool {
		e, _, _ := s.consul.Get(s.t.Context(), s.keys.Proxy(name))
		r, _ := records.Decode[fleet.ProxyReport](e.Key, e.Value)
		services, _ := s.consul.Services(s.t.Context(), "shop-proxy")
		got = fmt.Sprintf("%s, held %v, %d services", r.State, e.Session != "", len(services))
		for _, g := range r.Groups {
			got += fmt.Sprintf(", %s %s %s", g.Group, g.State, g.Why)
		}
		return strings.HasPrefix(got, want)
	})
}

func TestProxyLifecycle(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	config := s.config("p1")
	_, replace := s.run(config, nil)
	s.await("p1", "serving, held true, 2 services, main idle")
	c, local := proxytest.LogIn(t, addressOf(config)), proxytest.LogIn(t, config.Group["main"].Socket)
	c.Want("INCR n", ":1")
	s.await("p1", "serving, held true, 2 services, main leads")
	if _, text := get(config, "/metrics"); !strings.Contains(text, "\n"+`redfleet_proxy_clients{fleet="shop",group="main",node="p1",proxy="p1"} 2`+"\n") {
		t.Error(text)
	}
	const inTime = `redfleet_proxy_command_duration_seconds_bucket{fleet="shop",group="main",node="p1",proxy="p1",le="16.384"} 3`
	if _, text := get(config, "/metrics"); !strings.Contains(text, "\n"+inTime+"\n") { // two logins and INCR
		t.Error(text)
	}
	if status, _ := get(config, "/ready/other"); status != http.StatusServiceUnavailable {
		t.Errorf("a group that it does not have: %d", status)
	}

	var many []*proxytest.Client
	for range 300 { // more than fit in one handover message
		many = append(many, proxytest.LogIn(t, addressOf(config)))
	}
	left := replace()
	c.Send("INCR n")
	newcomer := proxytest.Connect(t, addressOf(config))
	newcomer.Send("AUTH " + proxytest.Password)
	stop, _ := s.run(config, left)
	c.Gets(":2")
	newcomer.Gets("+OK")
	local.Want("INCR n", ":3")
	for _, c := range many {
		c.Want("GET n", "3")
	}

	left = stop() // like systemctl restart
	s.await("p1", "stopped, held false, 0 services")
	stop, _ = s.run(config, left)
	c.Want("INCR n", ":4")
	s.await("p1", "serving, held true, 2 services, main leads")
	_ = stop().Close() // like systemctl stop
	c.Gets("closed")

	config.Consul.Address = fmt.Sprint(proxytest.Host, ":", redistest.FreePort(t, proxytest.Host))
	s.run(config, nil)
	s.awaitReady(config)
	proxytest.LogIn(t, config.Group["main"].Socket).Want("INCR n", ":5")
	saved, _ := os.ReadFile(filepath.Join(config.StateDir, "routes.json"))
	events, _ := s.consul.List(t.Context(), s.keys.Prefix())
	for _, e := range events {
		saved = append(saved, e.Value...)
	}
	if all := string(saved); strings.Contains(all, proxytest.Password) || !strings.Contains(all, "connections taken over from the previous run: 30") {
		t.Errorf("the password was stored, or no event reports the connections: %s", all)
	}
}

func TestShutdownRedirectsClients(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	first, second, local := s.config("p1"), s.config("p2"), s.config("a-local-one")
	local.Local = true
	s.run(second, nil)
	s.run(local, nil)
	s.await("p2", "serving, held true, 2 services, main idle")
	s.await(local.Name, "serving, held true, 2 services, main idle")
	stop, _ := s.run(first, nil)
	s.await("p1", "serving, held true, 4 services, main idle")
	c := proxytest.LogIn(t, addressOf(first))
	c.Want("HELLO 3", "%7…")
	c.Want("CLIENT MAINT_NOTIFICATIONS ON", "+OK")
	c.Want("CLIENT SETINFO LIB-VER 1.0", "+OK") // ends the handshake, for which the notice waits
	go stop()
	if got := c.Next(); !strings.HasSuffix(got, " :15 "+addressOf(second)+"]") {
		t.Error(got)
	}
	s.await("p1", "leaving, held true, 2 services")
	c.Want("PING", "+PONG")
	_ = c.Close()
	s.await("p1", "stopped")
}

func TestReasonsForNotServing(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	config := s.config("p1")
	config.Groups = []string{"main", "other"}
	squatter, err := net.Listen("tcp", addressOf(config))
	errtest.Must(t, err)
	s.run(config, nil)
	s.await("p1", "serving, held true, 2 services, main astray listen tcp "+addressOf(config)+": bind: address already in use; set another port under [group.main] in proxy.toml, "+
		"other astray no route for this group")
	if status, text := get(config, "/ready"); status != http.StatusServiceUnavailable || !strings.Contains(text, "already in use") {
		t.Errorf("%d %s", status, text)
	}
	_ = squatter.Close()
	s.awaitReady(config)
	if _, err := proxy.Run(t.Context(), proxy.Options{Config: config, Log: proxytest.DiscardLog()}); err == nil || !strings.Contains(err.Error(), "whether another proxy is running") {
		t.Errorf("a second one: %v", err)
	}
}

// TestDuplicateProxyName checks that a second proxy with the same name serves without touching the first one's report.
func TestDuplicateProxyName(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	first, second := s.config("p1"), s.config("p1")
	second.Address = "127.0.0.2"
	s.run(first, nil)
	s.await("p1", "serving, held true, 2 services, main idle")
	stop, _ := s.run(second, nil)
	s.awaitReady(second)
	_ = stop().Close()
	s.await("p1", "serving, held true, 2 services, main idle")
}
