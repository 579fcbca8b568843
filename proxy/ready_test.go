package proxy_test

import (
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

// TestReadinessWithLostShard checks that a proxy without one master is ready only while no other proxy can do better.
func TestReadinessWithLostShard(t *testing.T) {
	t.Parallel()
	s, servers := newSite(t), proxytest.Cluster(t, 3)
	configure := func(name string, value any) {
		for _, server := range servers {
			server.Do("CONFIG", "SET", name, value)
		}
	}
	publish := func(nodeTimeout time.Duration) {
		route := proxytest.RouteOf(fleet.Cluster, servers, nil)
		route.NodeTimeout = fleet.Duration(nodeTimeout)
		errtest.Value(s.consul.Txn(t.Context(), consul.Set(s.keys.Route("main"), errtest.Value(records.Encode(route)))))
	}
	configure("cluster-node-timeout", time.Hour.Milliseconds())
	publish(time.Millisecond)
	config := s.config("p1")
	config.Wait = fleet.Duration(time.Second)
	await := func(what string, want int) {
		t.Helper()
		waittest.For(t, waittest.Limit, what, func() bool {
			one, _ := get(config, "/ready/main")
			all, _ := get(config, "/ready")
			return one == want && all == want
		})
	}
	s.run(config, nil)
	s.await("p1", "serving, held true, 2 services, main idle")
	c := proxytest.Connect(t, addressOf(config))
	waittest.For(t, waittest.Limit, "a login within the wait", func() bool { return c.Do("AUTH "+proxytest.Password) == "+OK" })
	s.await("p1", "serving, held true, 2 services, main leads")

	servers[2].Stop(syscall.SIGKILL)
	servers = servers[:2]
	await("the proxy alone lacks a master, and is not ready", http.StatusServiceUnavailable)
	publish(time.Hour)
	await("it is ready while the cluster may still flag the master", http.StatusOK)
	publish(time.Millisecond)
	await("it is not ready after that", http.StatusServiceUnavailable)

	configure("cluster-node-timeout", 1000)
	for _, server := range servers {
		waittest.For(t, waittest.Limit, "the master is flagged", func() bool {
			return strings.Contains(fmt.Sprint(server.Do("CLUSTER", "NODES")), "master,fail ")
		})
	}
	configure("cluster-node-timeout", time.Hour.Milliseconds())
	publish(time.Hour)
	time.Sleep(time.Second) // so that the proxy has seen both changes
	await("it is not ready while the cluster is down", http.StatusServiceUnavailable)
	publish(time.Millisecond)
	configure("cluster-require-full-coverage", "no")
	time.Sleep(time.Second)
	await("it is ready while the cluster serves without the shard", http.StatusOK)
	waittest.For(t, waittest.Limit, "another shard is served", func() bool { return c.Do("SET b 1") == "+OK" })
	s.await("p1", "serving, held true, 2 services, main astray")
	if _, text := get(config, "/metrics"); !strings.Contains(text, `redfleet_proxy_astray{fleet="shop",group="main",node="p1",proxy="p1"} 1`) {
		t.Error(text)
	}

	servers[1].Stop(syscall.SIGKILL)
	await("it is not ready with a minority of the masters", http.StatusServiceUnavailable)
}
