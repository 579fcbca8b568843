package observe

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/templates"
)

// driftOf returns the drifted directives as a newly started agent would report them.
func driftOf(t *testing.T, a *apply.Applier, target apply.Target, server *redis.Server, expected map[string]string) []string {
	t.Helper()
	o := New(a.DataDir, a.Store, nil, time.Now)
	o.instances[target.Goal.ID] = &instanceState{connection: connection{server: server}}
	var names []string
	for _, d := range o.Drift(t.Context(), target.Goal.ID, expected) {
		names = append(names, d.Name)
	}
	return names
}

// TestAnySettingChangedManually checks that drift includes directives that neither the spec nor
// redfleet sets, even after CONFIG REWRITE.
//
//suite:engines
func TestAnySettingChangedManually(t *testing.T) {
	e := enginetest.Installed(t)
	a, target, _ := node(t, e, fleet.Directives{"notify-keyspace-events": {"Ex"}, "maxmemory": {"100mb"}})
	p, server := started(t, a, target)
	expected, err := a.Expected(t.Context(), target)
	errtest.Must(t, err)
	drift := func() []string { return driftOf(t, a, target, server, expected) }
	if got := drift(); len(got) > 0 {
		t.Fatalf("before: %q", got)
	}
	p.Do("CONFIG", "SET", "notify-keyspace-events", "KEA")
	p.Do("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
	p.Do("CONFIG", "SET", "appendonly", "no")
	p.Do("CONFIG", "SET", "tcp-keepalive", "300")
	p.Do("CONFIG", "SET", "hash-max-ziplist-entries", "7")
	p.Do("CONFIG", "REWRITE")
	want := []string{"appendonly", "hash-max-ziplist-entries", "maxmemory-policy", "notify-keyspace-events", "tcp-keepalive"}
	if got := drift(); !slices.Equal(got, want) {
		t.Errorf("drift is %q, want %q", got, want)
	}
}

// TestDriftEndsWithTheDifference checks that the AOF, which the agent enables after a restart, is not reported as off.
func TestDriftEndsWithTheDifference(t *testing.T) {
	a, target, _ := node(t, enginetest.Installed(t), nil)
	p, server := started(t, a, target)
	now := time.Now()
	o := New(a.DataDir, a.Store, nil, func() time.Time { return now })
	o.instances[target.Goal.ID] = &instanceState{connection: connection{server: server}}
	for _, value := range []string{"no", "yes"} {
		p.Do("CONFIG", "SET", "appendonly", value)
		if got := o.Drift(t.Context(), target.Goal.ID, map[string]string{"appendonly": "yes"}); (len(got) > 0) != (value == "no") {
			t.Errorf("with appendonly %s, the drift is %v", value, got)
		}
	}
}

// TestMaxclientsThatTheServerCuts checks that it is not drift if the server lowers maxclients to
// fit its open-file limit.
func TestMaxclientsThatTheServerCuts(t *testing.T) {
	e := enginetest.Installed(t)
	most, err := os.ReadFile("/proc/sys/fs/nr_open") // the kernel's per-process maximum
	errtest.Must(t, err)
	a, target, _ := node(t, e, fleet.Directives{"maxclients": {strings.TrimSpace(string(most))}})
	p, server := started(t, a, target)
	live, err := server.ConfigGet(t.Context(), "maxclients")
	errtest.Must(t, err)
	pid, err := strconv.Atoi(p.Info("process_id"))
	errtest.Must(t, err)
	got := live["maxclients"]
	if !limitedByOpenFiles("maxclients", got, pid) {
		t.Errorf("maxclients %s is treated as a manual change", got)
	}
	if limitedByOpenFiles("maxclients", "100", pid) || limitedByOpenFiles("timeout", got, pid) || limitedByOpenFiles("maxclients", got, 0) {
		t.Error("a manual change is attributed to the open-file limit")
	}
}

// node installs one server with config and returns its applier, target and data directory.
func node(t *testing.T, e engine.Engine, config fleet.Directives) (*apply.Applier, apply.Target, string) {
	t.Helper()
	dir := t.TempDir()
	store, errStore := state.Open(dir + "/state")
	set, errSet := templates.New("")
	password, errPassword := secret.NewPassword("geheim")
	errtest.Must(t, errors.Join(errStore, errSet, errPassword))
	a := &apply.Applier{Node: "n1", DataDir: dir, Bind: []string{"127.0.0.1"}, Templates: set, Store: store, Effects: effect.New(nil),
		Engines: map[string]engine.Engine{e.Name: e}}
	goal := fleet.InstanceGoal{ID: "redis-main-1", Group: "main", GroupID: "g", Kind: fleet.KindRedis, Engine: e.Name, Topology: fleet.Replication,
		Addr: fleet.Addr{Host: "127.0.0.1", Port: redistest.FreePort(t, "127.0.0.1")}, Config: config}
	target := apply.Target{Goal: goal, Password: password}
	errtest.Must(t, a.Do(t.Context(), converge.Step{Kind: converge.Install, Instance: goal.ID}, target))
	return a, target, dir
}

// started writes the server's redis.conf as the agent does, and starts it.
func started(t *testing.T, a *apply.Applier, target apply.Target) (*redistest.Proc, *redis.Server) {
	t.Helper()
	id, addr, password := target.Goal.ID, target.Goal.Addr, target.Password.Reveal()
	errtest.Must(t, a.Prepare(t.Context(), converge.Step{Kind: converge.StartRedis, Instance: id, Priority: 100}, target))
	p := redistest.Start(t, apply.Dir(a.DataDir, id)+"/redis.conf", addr.String(), password)
	server := redis.DialTimeout(addr, password, waittest.Limit)
	t.Cleanup(func() { _ = server.Close() })
	return p, server
}

// TestRewriteKeepsNothingManually checks that redfleet's CONFIG REWRITE does not persist a manually
// set password or percentile.
//
//suite:engines
func TestRewriteKeepsNothingManually(t *testing.T) {
	a, target, dir := node(t, enginetest.Installed(t), fleet.Directives{"maxmemory": {"100mb"}})
	p, server := started(t, a, target)
	target.Redis = server
	rewrite := func() string {
		t.Helper()
		errtest.Must(t, a.Do(t.Context(), converge.Step{Kind: converge.TryRewrite, Instance: target.Goal.ID}, target))
		conf, err := os.ReadFile(filepath.Join(apply.Dir(dir, target.Goal.ID), "redis.conf"))
		errtest.Must(t, err)
		return string(conf)
	}
	before := rewrite()
	p.Do("CONFIG", "SET", "requirepass", "another")
	if percentiles := "latency-tracking-info-percentiles"; strings.Contains(before, percentiles) { // not in Redis 6.2
		p.Do("CONFIG", "SET", percentiles, "1 2")
	}
	if diff := cmp.Diff(strings.TrimSpace(before), strings.TrimSpace(rewrite())); diff != "" {
		t.Errorf("redis.conf was changed:\n%s", diff)
	}
	p.Stop(syscall.SIGKILL)
	started(t, a, target) // with the original password
}

// TestSettingThatNamesLess checks that a client class removed from the spec returns to its default
// limit.
//
//suite:engines
func TestSettingThatNamesLess(t *testing.T) {
	const limits = "client-output-buffer-limit"
	a, target, _ := node(t, enginetest.Installed(t), fleet.Directives{limits: {"replica 512mb 128mb 60", "pubsub 33mb 8mb 60"}})
	_, server := started(t, a, target)
	target.Redis, target.Goal.Config, target.Goal.Settings = server, fleet.Directives{limits: {"pubsub 33mb 8mb 60"}}, 1
	errtest.Must(t, a.Do(t.Context(), converge.Step{Kind: converge.SetConfig, Instance: target.Goal.ID}, target))
	expected, err := a.Expected(t.Context(), target)
	errtest.Must(t, err)
	if drift := driftOf(t, a, target, server, expected); len(drift) > 0 {
		live, _ := server.ConfigGet(t.Context(), limits)
		t.Errorf("drift %q: it has %s, expected %s", drift, live[limits], expected[limits])
	}
}

// TestSettingThatIsIgnored checks that a directive that the engine ignores does not block other
// changes.
func TestSettingThatIsIgnored(t *testing.T) {
	a, target, _ := node(t, enginetest.Installed(t), fleet.Directives{"lua-replicate-commands": {"yes"}, "maxmemory": {"100mb"}})
	_, server := started(t, a, target)
	target.Redis, target.Goal.Settings = server, 1
	target.Goal.Config = fleet.Directives{"lua-replicate-commands": {"yes"}, "maxmemory": {"200mb"}}
	errtest.Must(t, a.Do(t.Context(), converge.Step{Kind: converge.SetConfig, Instance: target.Goal.ID}, target))
	var m converge.Memory
	if _, err := a.Store.Instance(target.Goal.ID, &m); err != nil || m.Settings != 1 || m.SettingsError != "" {
		t.Errorf("%+v, %v", m, err)
	}
	if live, err := server.ConfigGet(t.Context(), "maxmemory"); err != nil || live["maxmemory"] != "209715200" {
		t.Errorf("maxmemory is %s, %v", live["maxmemory"], err)
	}
}

// TestDirectoryBehindALink checks that a symlinked data directory, which the engine resolves, is not
// drift.
func TestDirectoryBehindALink(t *testing.T) {
	a, target, dir := node(t, enginetest.Installed(t), nil)
	link := filepath.Join(t.TempDir(), "link")
	errtest.Must(t, os.Symlink(dir, link))
	a.DataDir = link
	_, server := started(t, a, target)
	expected, err := a.Expected(t.Context(), target)
	errtest.Must(t, err)
	if drift := driftOf(t, a, target, server, expected); len(drift) > 0 {
		t.Errorf("drift %q", drift)
	}
}

// TestDriftOfWhatNobodyWrites checks that drift is reported and reverted for managed directives
// that redfleet leaves at their defaults.
func TestDriftOfWhatNobodyWrites(t *testing.T) {
	a, target, _ := node(t, enginetest.Installed(t), nil)
	_, server := started(t, a, target)
	target.Redis = server
	expected, err := a.Expected(t.Context(), target)
	errtest.Must(t, err)
	drift := func() []string { return driftOf(t, a, target, server, expected) }
	if got := drift(); len(got) > 0 {
		t.Errorf("as it was started: %q", got)
	}
	for name, value := range map[string]string{"replica-announced": "no", "masteruser": "somebody"} {
		errtest.Must(t, server.ConfigSet(t.Context(), name, value))
	}
	if got := drift(); !slices.Equal(got, []string{"masteruser", "replica-announced"}) {
		t.Errorf("changed manually: %q", got)
	}
	target.Goal.Settings = 1
	errtest.Must(t, a.Do(t.Context(), converge.Step{Kind: converge.SetConfig, Instance: target.Goal.ID}, target))
	if got := drift(); len(got) > 0 {
		t.Errorf("applied again: %q", got)
	}
}

func TestDeferredRewritesAreNoDrift(t *testing.T) {
	const setting = "auto-aof-rewrite-min-size"
	a, target, _ := node(t, enginetest.Installed(t), nil)
	p, server := started(t, a, target)
	expected, errExpected := a.Expected(t.Context(), target)
	master := keycopy.Server{Addr: target.Goal.Addr.String(), Password: target.Password.Reveal()}
	side, err := keycopy.Open(t.Context(), keycopy.Shard{Master: master})
	errtest.Must(t, errors.Join(errExpected, err))
	defer side.Close()
	side.DeferRewrites(t.Context(), 1<<30)
	live, err := server.ConfigGet(t.Context(), setting)
	if drift := driftOf(t, a, target, server, expected); err != nil || live[setting] == expected[setting] || len(drift) > 0 {
		t.Errorf("during a copy: %v, drift %q, %v", live, drift, err)
	}
	p.Do("CONFIG", "SET", setting, "1gb")
	if drift := driftOf(t, a, target, server, expected); !slices.Equal(drift, []string{setting}) {
		t.Errorf("after a manual change: drift %q", drift)
	}
}

// TestDriftOfTheBacklog checks that a changed backlog size is drift, unless it is an earlier
// release's default.
func TestDriftOfTheBacklog(t *testing.T) {
	a, target, _ := node(t, enginetest.Installed(t), fleet.Directives{"maxmemory": {"64mb"}})
	_, server := started(t, a, target)
	expected, err := a.Expected(t.Context(), target)
	errtest.Must(t, err)
	for _, c := range []struct {
		size  string
		drift []string
	}{{"", nil}, {"64mb", nil}, {"32mb", []string{"repl-backlog-size"}}, {"4mb", nil}} {
		if c.size != "" {
			errtest.Must(t, server.ConfigSet(t.Context(), "repl-backlog-size", c.size))
		}
		if got := driftOf(t, a, target, server, expected); !slices.Equal(got, c.drift) {
			t.Errorf("a backlog of %q: drift %q, wanted %q", c.size, got, c.drift)
		}
	}
}
