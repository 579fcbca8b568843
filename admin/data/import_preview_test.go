package data

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/traffic"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
)

func liveGroupOf(name string, server proxytest.Server, cluster bool) admin.LiveGroup {
	return admin.LiveGroup{Spec: fleet.GroupSpec{Name: name},
		Servers: shards.Servers{Addrs: []fleet.Addr{server.Addr}, Password: proxytest.Password, Cluster: cluster}}
}

func TestMovePreview(t *testing.T) {
	t.Parallel()
	server, cluster := proxytest.Start(t), proxytest.Cluster(t, 1)[0]
	server.Do("CONFIG", "SET", "notify-keyspace-events", "Ex")
	server.Do("SWAPDB", 5, 6)
	server.Do("SINTER", "s1", "s2")
	proxytest.LogIn(t, server.Addr.String()).Send("SELECT 3", "SET k v", "BRPOP q1 q2 0")
	const listKeys = `"return redis.call('scan', 0)"`
	client := proxytest.LogIn(t, server.Addr.String())
	commands := []string{"SET a b", "LMOVE {q}1 {q}2 LEFT RIGHT", "MGET a b", "ZUNIONSTORE z 2 {z}1 y", "SORT ids BY w:*",
		`EVAL "return redis.call('get', 'b')" 1 a`, `EVAL "return redis.call('get', ARGV[1])" 0 user:1`,
		"EVALSHA " + client.Do("SCRIPT LOAD "+listKeys) + " 0", `EVAL "if ARGV[1] then redis.call('keys', '*') end" 0`,
		"MULTI", "INCR m", "INCR n", "DBSIZE", "EXEC"}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer func() { stop(); running.Wait() }()
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
			for _, command := range commands {
				client.Do(command)
			}
		}
	})

	source := liveGroupOf("old", server, false)
	p, err := newMovePreview(ctx, source, liveGroupOf("new", cluster, true))
	errtest.Must(t, err)
	p.sampleCommands(ctx, source.Servers)
	listed, err := redis.Network{}.SampleServer(ctx, server.Addr, proxytest.Password,
		redis.SampleOptions{Window: time.Millisecond, MaxCommands: 1, KeyOf: relay.KeyOf})
	errtest.Must(t, err)
	lines := p.describeMisfits(traffic.Samples{Proxies: map[string]traffic.ProxySample{"p0": {}},
		Servers: []traffic.ServerSample{listed, {}}})
	t.Log("\n" + strings.Join(lines, "\n"))
	want := []string{
		"refuse commands in database 3 (1 open connection",
		"atomically, MGET with",
		"refuse ZUNIONSTORE with keys in several slots, such as z and y",
		"refuse SORT with BY, such as w:*",
		"refuse EVAL with keys in several slots, such as a and b",
		"refuse EVAL of a script that uses keys but declares none, such as user:1",
		"refuse EVALSHA of a script that calls SCAN",
		"refuse EVAL of a script that calls KEYS",
		"refuse DBSIZE in a transaction",
		"refuse transactions with keys in several slots",
		"Database 3 has keys",
		"refuse subscriptions to keyspace events",
		"since the servers started: SWAPDB (1 call).",
		"the cluster has 1 database: SELECT (",
		"do not call KEYS or SCAN: EVAL (",
		"BY, GET or STORE: SORT (",
		"in one slot: BRPOP (1 call), EXEC (",
		"Not examined: the connections of proxy p0",
		"Not examined: the command counts of 1 server.",
		"Examined: 0 open connections",
	}
	for _, text := range want {
		if !slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, text) }) {
			t.Errorf("no line has %q", text)
		}
	}
	if len(lines) != len(want) {
		t.Errorf("got %d lines, want %d", len(lines), len(want))
	}
}

func TestMovePreviewOfDurability(t *testing.T) {
	settings := map[string]string{"appendonly": "yes", "appendfsync": "everysec", "save": "60 1",
		"no-appendfsync-on-rewrite": "no",
		"min-replicas-to-write":     "1", "min-replicas-max-lag": "9", "maxmemory-policy": "noeviction"}
	for name, c := range map[string]struct {
		from, to fleet.Durability
		changed  map[string]string
		nodes    int
		want     string
	}{
		"the same":         {},
		"a higher level":   {to: fleet.Bounded, changed: map[string]string{"appendfsync": "always", "save": ""}},
		"from synchronous": {from: fleet.Synchronous, to: fleet.Acknowledged, want: "Synchronous durability ends"},
		"a lower level":    {from: fleet.Acknowledged, to: fleet.Bounded, want: "from acknowledged to bounded"},
		"to the default":   {from: fleet.Bounded, want: "from bounded to fast"},
		"no files":         {changed: map[string]string{"appendonly": "no", "save": ""}, want: `appendonly "no" instead of "yes", save ""`},
		"no fsync":         {changed: map[string]string{"appendfsync": "no"}, want: `appendfsync "no" instead of "everysec"`},
		"no replica":       {changed: map[string]string{"min-replicas-to-write": "0"}, want: `to-write "0" instead of "1"`},
		"a longer lag":     {changed: map[string]string{"min-replicas-max-lag": "10"}, want: `max-lag "10" instead of "9"`},
		"no lag limit":     {changed: map[string]string{"min-replicas-max-lag": "0"}, want: `max-lag "0" instead of "9"`},
		"rarer snapshots": {changed: map[string]string{"appendonly": "no", "save": "3600 1 60 10000"},
			want: `save "3600 1 60 10000" instead of "60 1"`},
		"more snapshots":           {changed: map[string]string{"appendonly": "no", "save": "3600 1 30 1"}, want: `instead of "yes".`},
		"no fsync during rewrites": {changed: map[string]string{"no-appendfsync-on-rewrite": "yes"}, want: `rewrite "yes"`},
		"eviction":                 {changed: map[string]string{"maxmemory-policy": "allkeys-lru"}, want: "allkeys-lru instead of noeviction"},
		"fewer copies":             {nodes: 1, want: "2 copies instead of 3"},
	} {
		p := movePreview{
			source: fleet.GroupSpec{Durability: c.from, Nodes: make([]string, 2+c.nodes)},
			target: fleet.GroupSpec{Durability: c.to, Topology: fleet.Cluster, Replicas: new(1)},
			from:   masterFacts{settings: settings}, to: masterFacts{settings: maps.Clone(settings)},
		}
		maps.Copy(p.to.settings, c.changed)
		wantBlocker(t, name, p.describeDurability(), c.want)
	}
}

func TestMovePreviewOfBackupsAndPartitions(t *testing.T) {
	every := func(d time.Duration, log bool) fleet.GroupSpec {
		return fleet.GroupSpec{Backup: fleet.BackupSpec{Every: fleet.Period(d), Log: log}}
	}
	for name, c := range map[string]struct {
		from, to fleet.GroupSpec
		want     string
	}{
		"the same":          {every(time.Hour, true), every(time.Hour, true), ""},
		"new backups":       {fleet.GroupSpec{}, every(time.Hour, false), ""},
		"no schedule":       {every(time.Hour, true), fleet.GroupSpec{}, "Scheduled backups end"},
		"no log":            {every(time.Hour, true), every(time.Hour, false), "Point-in-time recovery ends"},
		"rarer":             {every(time.Hour, false), every(24*time.Hour, false), "every 1d instead of every 1h"},
		"rarer, with a log": {every(time.Hour, false), every(24*time.Hour, true), ""},
		"no site":           {fleet.GroupSpec{Site: &fleet.SiteSpec{}}, fleet.GroupSpec{}, "no standby site"},
		"no pause":          {fleet.GroupSpec{}, fleet.GroupSpec{OnIsolation: fleet.OnIsolationContinue}, "cut off"},
	} {
		p := movePreview{source: c.from, target: c.to}
		wantBlocker(t, name, p.describeDurability(), c.want)
	}
}
