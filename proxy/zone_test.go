package proxy_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
)

// zonedRoute returns a route whose servers are on the nodes n0, n1 and so on, in the zones named by the letters.
func zonedRoute(topology fleet.Topology, zones string, servers, sentinels []proxytest.Server) fleet.Route {
	r := proxytest.RouteOf(topology, servers, sentinels)
	r.Zones = map[string]string{}
	for i := range r.Servers {
		r.Servers[i].Node = fmt.Sprint("n", i)
		r.Zones[r.Servers[i].Node] = zones[i : i+1]
	}
	return r
}

func (s site) publish(r fleet.Route) {
	errtest.Value(s.consul.Txn(s.t.Context(), consul.Set(s.keys.Route("main"), errtest.Value(records.Encode(r)))))
}

func (s site) localConfig(zone string) specfile.ProxyConfig {
	c := s.config("p1")
	c.Zone, c.ZoneFile, c.PreferLocalReads = zone, filepath.Join(c.StateDir, "zone"), true
	return c
}

func (s site) reader(c specfile.ProxyConfig) *proxytest.Client {
	s.awaitReady(c)
	return proxytest.LogIn(s.t, fmt.Sprint(c.Address, ":", c.Group["main"].ReadPort))
}

// awaitReadsFrom reads a missing key until the server executes the command. No read may fail meanwhile.
func awaitReadsFrom(t *testing.T, c *proxytest.Client, key string, server proxytest.Server, what string) {
	t.Helper()
	waittest.For(t, waittest.Limit, "reads go to "+what, func() bool {
		before := server.Info("keyspace_misses")
		c.Want("EXISTS "+key, ":0")
		return server.Info("keyspace_misses") != before
	})
}

func (s site) awaitNoLocalReads(want string) {
	s.t.Helper()
	waittest.For(s.t, waittest.Limit, "the proxy reports: "+want, func() bool {
		e, _, _ := s.consul.Get(s.t.Context(), s.keys.Proxy("p1"))
		r, _ := records.Decode[fleet.ProxyReport](e.Key, e.Value)
		return len(r.Groups) == 1 && strings.Contains(r.Groups[0].NoLocalReads, want) && (want != "") == (r.Groups[0].NoLocalReads != "")
	})
}

func TestLocalReads(t *testing.T) {
	t.Parallel()
	s, master := newSite(t), proxytest.Start(t)
	local, remote := proxytest.Start(t).Follow(t, master), proxytest.Start(t).Follow(t, master)
	sentinel := proxytest.Sentinel(t, master)
	route := zonedRoute(fleet.Sentinel, "aab", []proxytest.Server{master, local, remote}, []proxytest.Server{sentinel})
	s.publish(route)
	config := s.localConfig("a")
	_, replace := s.run(config, nil)
	c := s.reader(config)
	awaitReadsFrom(t, c, "k", local, "the local replica")

	local.Do("REPLICAOF", proxytest.Host, 1)
	awaitReadsFrom(t, c, "k", master, "the local master")
	c.Want(`EVAL return(7) 0`, ":7")
	for _, write := range []string{"SET k v", `EVAL return(redis.call(ARGV[1],KEYS[1],1)) 1 k set`} {
		if reply := c.Do(write); !strings.Contains(reply, "READONLY") {
			t.Errorf("%s: %s", write, reply)
		}
	}
	watcher := s.reader(config)
	waittest.For(t, waittest.Limit, "a watched script runs", func() bool {
		watcher.Want("WATCH k", "+OK")
		watcher.Want("MULTI", "+OK")
		watcher.Want("EVAL return(7) 0", "+QUEUED")
		return strings.Contains(watcher.Do("EXEC"), "7")
	})
	subscriber := s.reader(config)
	subscriber.Do("SUBSCRIBE news")

	local.Follow(t, master)
	awaitReadsFrom(t, c, "k", local, "the local replica again")
	route.Drained = []string{"n0", "n1"}
	s.publish(route)
	awaitReadsFrom(t, c, "k", remote, "the replica that is not drained")
	route.Drained, route.Zones = nil, nil
	s.publish(route)
	awaitReadsFrom(t, c, "k", local, "the local replica, although the route has no zones")

	config.Consul.Address = proxytest.Host + ":1"
	inherited := replace()
	resume := sentinel.Freeze() // so that the first route has no master
	s.run(config, inherited)
	awaitReadsFrom(t, c, "k", local, "the local replica after a reload without Consul")
	resume()
	local.Do("CLIENT", "PAUSE", waittest.Limit.Milliseconds(), "WRITE") // it stops applying the master's writes
	master.Do("SET", "other", "1")
	awaitReadsFrom(t, c, "k", master, "the master while the replica lags")
	local.Do("CLIENT", "UNPAUSE")
	awaitReadsFrom(t, c, "k", local, "the replica that has caught up")

	master.Do("PUBLISH", "news", "still here")
	if got := subscriber.Next(); !strings.Contains(got, "still here") {
		t.Errorf("the subscriber got %s", got)
	}
}

// TestZoneOfAProxy covers the sources of a proxy's zone, what it reports, and the metric.
func TestZoneOfAProxy(t *testing.T) {
	t.Parallel()
	s, master := newSite(t), proxytest.Start(t)
	replica := proxytest.Start(t).Follow(t, master)
	route := zonedRoute(fleet.Replication, "ab", []proxytest.Server{master, replica}, nil)
	s.publish(route)
	config := s.localConfig("")
	_, replace := s.run(config, nil)
	c := s.reader(config)
	counts := func(locality string) {
		t.Helper()
		read := func() (n int) {
			_, text := get(config, "/metrics")
			_, value, _ := strings.Cut(text, `redfleet_proxy_reads_total{fleet="shop",group="main",locality="`+locality+`",node="p1",proxy="p1"} `)
			fmt.Sscan(value, &n)
			return n
		}
		waittest.For(t, waittest.Limit, "a read counts as "+locality, func() bool {
			before := read()
			c.Want("EXISTS k", ":0")
			return read() == before+1
		})
	}
	s.awaitNoLocalReads("has no zone")
	awaitReadsFrom(t, c, "k", replica, "the replica")
	counts("unknown")

	route.ProxyZones = map[string]string{"p1": "c"}
	s.publish(route)
	s.awaitNoLocalReads(`in zone "c", and the group has servers only in a, b`)
	counts("remote")

	errtest.Must(t, os.WriteFile(config.ZoneFile, []byte("a\n"), 0o600))
	s.awaitNoLocalReads("")
	awaitReadsFrom(t, c, "k", master, "the local master")
	counts("local")

	config.PreferLocalReads = false
	s.run(config, replace())
	counts("remote")
	awaitReadsFrom(t, c, "k", replica, "the replica without the setting")
}

func TestLocalReadsInACluster(t *testing.T) {
	t.Parallel()
	s, masters := newSite(t), proxytest.Cluster(t, 3)
	replicas := proxytest.ClusterReplicas(t, masters...)
	s.publish(zonedRoute(fleet.Cluster, "abc"+"bab", append(masters, replicas...), nil))
	config := s.localConfig("a")
	s.run(config, nil)
	c := s.reader(config)
	awaitReadsFrom(t, c, "b", masters[0], "the local master of shard 0")
	awaitReadsFrom(t, c, "c", replicas[1], "the local replica of shard 1")
	awaitReadsFrom(t, c, "a", replicas[2], "the replica of shard 2, which has no local server")
	c.Want("EVAL return(7) 1 b", ":7")
	c.Want("DBSIZE", ":0")
}
