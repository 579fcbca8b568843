package speccheck

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func parseGroup(t *testing.T, lines string) fleet.GroupSpec {
	t.Helper()
	if !strings.HasPrefix(lines, "nodes") {
		lines = "nodes = [\"n1\", \"n2\", \"n3\"]\n" + lines
	}
	spec, _, err := specfile.ParseSpec("fleet.toml", []byte("[fleet]\nname = \"shop\"\n[[group]]\nname = \"main\"\n"+lines+"\n"))
	errtest.Must(t, err)
	return spec.Groups[0]
}

func TestTheSpecDecidesTheLevel(t *testing.T) {
	t.Parallel()
	const config = "[group.config]\n"
	for name, c := range map[string]struct{ lines, fastBecause string }{
		"no settings":                {"", ""},
		"a key of that level":        {`on_slow_disk = "stay"`, ""},
		"a harmless directive":       {config + "timeout = 300", ""},
		"the level's own directive":  {config + `appendfsync = "always"`, ""},
		"a warning at either level":  {"[group.sentinel]\nnodes = [\"n1\", \"n2\"]", ""},
		"a long lost_after":          {"[group.sentinel]\nlost_after = \"30s\"\ndown_after = \"2m\"", ""},
		"two nodes":                  {`nodes = ["n1", "n2"]`, "at least 3 servers"},
		"replication":                {`topology = "replication"`, "no sentinels"},
		"a cluster":                  {`topology = "cluster"`, "a cluster"},
		"modules":                    {`modules = ["rejson"]`, "modules"},
		"eviction":                   {config + `maxmemory-policy = "allkeys-lru"`, "config.maxmemory-policy"},
		"no AOF":                     {config + `appendonly = "no"`, "config.appendonly"},
		"another appendfsync":        {config + `appendfsync = "everysec"`, "config.appendfsync"},
		"its own number of replicas": {config + "min-replicas-to-write = 2", "config.min-replicas-to-write"},
		"an overridden directive":    {config + `aof-use-rdb-preamble = "no"`, "config.aof-use-rdb-preamble"},
		"a short lost_after":         {"[group.sentinel]\nlost_after = \"1s\"", "sentinel.lost_after"},
		"Redis 6.2":                  {`engine = { name = "redis", version = "6.2" }`, "Redis 7.0"},
	} {
		choice, err := ChooseLevel(fleet.State{}, "shop", parseGroup(t, c.lines), true)
		errtest.Must(t, err)
		want := fleet.Fast
		if c.fastBecause == "" {
			want = fleet.Synchronous
		}
		if choice.Durability != want || !strings.Contains(choice.Reason, c.fastBecause) || choice.Otherwise == "" {
			t.Errorf("%s: got %+v", name, choice)
		}
	}
}

func TestTheProxiesDecideTheLevel(t *testing.T) {
	t.Parallel()
	proxy := func(alive bool, protocol int, only ...string) fleet.ProxyRecord {
		return fleet.ProxyRecord{Alive: alive, Report: fleet.ProxyReport{Protocol: protocol, Only: only}}
	}
	type proxies = map[string]fleet.ProxyRecord
	const stops fleet.Durability = ""
	for name, c := range map[string]struct {
		proxies proxies
		starts  bool
		want    fleet.Durability
	}{
		"none":                          {want: fleet.Fast},
		"about to start":                {starts: true, want: fleet.Synchronous},
		"running, without routes yet":   {proxies: proxies{"a": proxy(true, 7)}, want: fleet.Synchronous},
		"one of two is down":            {proxies: proxies{"a": proxy(false, 7), "b": proxy(true, 7)}, want: fleet.Synchronous},
		"the only one is down":          {proxies: proxies{"a": proxy(false, 7)}, want: stops},
		"the only one of 0.6.0 is down": {proxies: proxies{"a": proxy(false, 0)}, want: stops},
		"down, but about to start":      {proxies: proxies{"a": proxy(false, 7)}, starts: true, want: fleet.Synchronous},
		"for another group":             {proxies: proxies{"a": proxy(true, 7, "other")}, want: fleet.Fast},
		"down, and for another group":   {proxies: proxies{"a": proxy(false, 7, "other")}, want: fleet.Fast},
		"for this group":                {proxies: proxies{"a": proxy(true, 7, "main")}, want: fleet.Synchronous},
	} {
		now := fleet.State{Proxies: c.proxies, Groups: map[string]fleet.Group{"other": {Phase: fleet.PhaseServing}}}
		choice, err := ChooseLevel(now, "shop", parseGroup(t, ""), c.starts)
		if choice.Durability != c.want || (err != nil) != (c.want == stops) {
			t.Errorf("%s: got %+v, %v", name, choice, err)
		}
	}
}
