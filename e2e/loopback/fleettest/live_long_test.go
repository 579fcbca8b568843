//go:build long

package fleettest

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// liveSetting is a new value for a directive, as given to CONFIG SET and as read by CONFIG GET.
type liveSetting struct{ name, given, reads string }

// liveGuesses returns values to try for a directive. The table covers directives for which a guess
// would fail or break the test.
func liveGuesses(name, is string) []string {
	if value, known := map[string]string{
		"maxmemory": "2gb", "maxmemory-clients": "1gb", "timeout": "3600", "maxclients": "500", "save": "900 2 300 20", "notify-keyspace-events": "Ex",
		"client-output-buffer-limit": "pubsub 64mb 16mb 30", "oom-score-adj-values": "100 300 900", "latency-tracking-info-percentiles": "50 90",
		"proc-title-template": "x-{title}", "bind-source-addr": "127.0.0.1", "locale-collate": "C", "min-replicas-max-lag": "3600",
		"shutdown-on-sigint": "save", "shutdown-on-sigterm": "save",
		"auto-aof-rewrite-min-size": "65mb", // one byte more than the default is the mark of a running restore
	}[name]; known {
		return []string{value}
	}
	if n, err := strconv.ParseInt(is, 10, 64); err == nil {
		return []string{fmt.Sprint(n + 1), fmt.Sprint(n - 1)}
	}
	return []string{"yes", "no", "other"}
}

// liveSettings probes a temporary server for the directives that a spec may set and CONFIG SET can
// change.
func liveSettings(t *testing.T, f *Fleet) (all []liveSetting) {
	tempServer := redis.DialTimeout(startUnmanaged(t, f, 99, redisPort, ""), f.Password(), replyTimeout)
	defer tempServer.Close()
	is, err := f.Redis(1).ConfigGet(t.Context(), "*")
	errtest.Must(t, err)
names:
	for _, name := range slices.Sorted(maps.Keys(is)) {
		if _, owned := fleet.OwnedDirective(name); owned || redisconf.Canonical(name) != name {
			continue
		}
		for guesses := liveGuesses(name, is[name]); len(guesses) > 0; guesses = guesses[1:] {
			err = tempServer.ConfigSet(t.Context(), name, guesses[0])
			now, _ := tempServer.ConfigGet(t.Context(), name)
			if err == nil && now[name] != is[name] {
				all = append(all, liveSetting{name, guesses[0], now[name]})
				continue names
			}
			if err != nil && strings.Contains(err.Error(), "immutable") {
				continue names
			}
			if _, words, listed := strings.Cut(fmt.Sprint(err), "one of the following: "); listed && guesses[0] == "other" {
				guesses = append(guesses, strings.Split(words, ", ")...)
			}
		}
		t.Logf("%s is left out: it takes no other value here (%v)", name, err)
	}
	if len(all) < 80 {
		t.Fatalf("only %d directives were found", len(all))
	}
	return all
}

// liveDifferences describes the server's settings that differ from want.
func liveDifferences(t *testing.T, server *redis.Server, want map[string]string) (lacks []error) {
	is, _ := server.ConfigGet(t.Context(), "*")
	for name, value := range want {
		if got, known := is[name]; !known || got != value {
			lacks = append(lacks, fmt.Errorf("%s is %q, not %q", name, got, value))
		}
	}
	return lacks
}

func waitLive(t *testing.T, server *redis.Server, want map[string]string) {
	t.Helper()
	waittest.NoError(t, servingTimeout, func() error { return errors.Join(liveDifferences(t, server, want)...) })
}

// TestChangeLiveOneByOneLong checks that each directive that CONFIG SET can change is applied
// without a restart, and survives one.
func TestChangeLiveOneByOneLong(t *testing.T) {
	t.Parallel()
	config, want := fleet.Directives{}, map[string]string{}
	edit := func(g *fleet.GroupSpec) {
		withoutSentinels(g)
		g.Config = config
	}
	f := bringUp(t, 1, edit)
	server, last := f.Redis(1), ""
	for _, s := range liveSettings(t, f) {
		config[s.name], want[s.name] = []string{s.given}, s.reads
		last = changeSettings(t, f, f.Spec(1, edit))
		waitLive(t, server, want)
	}
	waittest.For(t, servingTimeout, "the last request is done", isDone(t, f, last))
	if n := serverStarts(t, f, 1); n != 1 {
		t.Errorf("the server was started %d times", n)
	}
	kill(t, f, 1, fleet.KindRedis)
	waitLive(t, server, want)
	t.Logf("%d directives", len(want))
}

// TestChangeLiveLong applies all live directives together under writes, and checks that they
// survive a restart without the agent.
func TestChangeLiveLong(t *testing.T) {
	t.Parallel()
	f := bringUp(t, 3, nil)
	config, want := fleet.Directives{}, map[string]string{}
	for _, s := range liveSettings(t, f) {
		config[s.name], want[s.name] = []string{s.given}, s.reads
	}
	before, done := invocations(t, f, 3), application(t, f)
	waittest.For(t, 2*servingTimeout, "the request is done", isDone(t, f, changeSettings(t, f, f.Spec(3, withConfig(config)))))
	replica := others(f.master(t))[0]
	for i := 1; i <= 3; i++ {
		waitLive(t, f.Redis(i), want)
	}
	if t.Log("change kind=live", done()); countRestarted(before, invocations(t, f, 3)) > 0 {
		t.Error("a process was restarted")
	}
	stopAgent(t, f, replica)
	kill(t, f, replica, fleet.KindRedis)
	startUnit(t, f, replica, redisID)
	waitLive(t, f.Redis(replica), want)
}

// TestChangeDriftLong checks that manual changes to a server or sentinel are reported and kept.
// With on_drift = "revert", each is reverted with an event, unless that would evict keys or the
// change keeps recurring.
func TestChangeDriftLong(t *testing.T) {
	t.Parallel()
	spec := func(policy string) func(*fleet.GroupSpec) {
		return func(g *fleet.GroupSpec) {
			withConfig(fleet.Directives{"maxmemory": {"16mb"}, "maxmemory-policy": {"allkeys-lru"}})(g)
			g.OnDrift = policy
		}
	}
	f := bringUp(t, 3, spec(""))
	master := f.master(t)
	replica := others(master)[0]
	server, was := f.Redis(replica), map[string]string{}
	is, _ := server.ConfigGet(t.Context(), "*")
	for _, s := range liveSettings(t, f) {
		if s.name == "crash-memcheck-enabled" { // servers of version 0.1.0 have another value
			continue
		}
		if s.name == "lazyfree-lazy-user-flush" || s.name == "replica-lazy-flush" { // the agent turns them off by itself (hazard E12)
			continue
		}
		if was[s.name] = is[s.name]; server.ConfigSet(t.Context(), s.name, s.given) != nil {
			t.Fatal(s)
		}
	}
	cli(t, f, replica, redisPort, "CONFIG REWRITE")
	cli(t, f, replica, sentinelPort, "SENTINEL SET main failover-timeout 7000 quorum 3")
	f.WaitFor(servingTimeout, "verify names each, and values", func(a fleet.Assessment) bool {
		state, _ := f.World(t.Context())
		r := state.Reports[node(replica)].Report
		shown := r.Instance(redisID).Redis.Drift
		return len(r.Instance(sentinelID).ManualChanges) == 2 &&
			strings.Contains(failingChecks(a), `acllog-max-len is "129", not "128"`) &&
			!slices.ContainsFunc(slices.Collect(maps.Keys(was)), func(name string) bool { return !slices.Contains(shown, name) })
	})
	if len(liveDifferences(t, server, was)) != len(was) {
		t.Error("something was set back, and the spec does not ask for that")
	}
	before, done := invocations(t, f, 3), application(t, f)
	f.Apply(fleet.SpecRecord{Spec: f.Spec(3, spec(fleet.OnDriftRevert))})
	waitLive(t, server, was)
	f.WaitServing(servingTimeout)
	if _, hz := setting(t, f, replica, "hz"); hz != "10" || countEvents(t, f, `reverted failover-timeout from \"7000\" to \"5000\"`) != 1 {
		t.Errorf("its file has hz %s, and the events are\n%s", hz, eventLines(t, f))
	}

	// Exceed the spec's maxmemory, and keep changing hz as a script would.
	cli(t, f, master, redisPort, "MULTI", "CONFIG SET maxmemory 100mb", "SETRANGE large 30000000 x", "EXEC")
	waittest.For(t, 2*servingTimeout, "the agent gives up", func() bool {
		cli(t, f, master, redisPort, "CONFIG SET hz 77")
		return countEvents(t, f, `keeps hz \"77\"`) > 0
	})
	if n := countEvents(t, f, `reverted hz from \"77\" to \"10\"`); n != 3 || countEvents(t, f, "keeps maxmemory") != 1 {
		t.Errorf("hz was set back %d times, and the events are\n%s", n, eventLines(t, f))
	}
	if n, err := f.client(t, master).Exists(t.Context(), "large").Result(); n != 1 || countRestarted(before, invocations(t, f, 3)) > 0 {
		t.Errorf("a key was evicted (%v), or a process restarted", err)
	}
	t.Log("change kind=drift", done())
}
