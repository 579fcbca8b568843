package redis_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

//suite:engines
func TestObserveMasterAndReplica(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	m := secured(t, "appendonly yes")
	r := replicaOf(t, m, "replica-priority 7")
	mc, rc := dial(t, m.addr, password), dial(t, r.addr, password)
	for i := range 3 {
		errtest.Must(t, mc.Set(ctx, fmt.Sprint("key", i), "value"))
	}
	var master, replica redis.Info
	waittest.For(t, waittest.Limit, "the replica has all of it", func() bool {
		var err1, err2 error
		master, err1 = mc.Observe(ctx)
		replica, err2 = rc.Observe(ctx)
		if err1 != nil || err2 != nil {
			t.Fatal(err1, err2)
		}
		return replica.Keys == 3 && len(master.Replicas) == 1 && master.Replicas[0].Offset == master.Offset && replica.Offset == master.Offset
	})
	if len(master.RunID) != 40 || len(master.ReplID) != 40 || master.Offset == 0 || master.Clients == 0 {
		t.Errorf("master: %+v", master)
	}
	if master.UsedMemory == 0 || master.Backlog == 0 || master.Policy != "noeviction" || master.FullSyncs != 1 ||
		master.BacklogSize < 1<<20 || master.BacklogStart != 1 {
		t.Errorf("master: %+v", master)
	}
	ignore := cmpopts.IgnoreFields(redis.Info{}, "RunID", "Uptime", "Clients", "UsedMemory", "Uncounted", "Backlog", "Policy", "SaveStops", "FullSyncs",
		"Snapshot", "Commands", "Errors", "ErrorCounts", "LinkIdle", "AOFSize", "Changes", "LastSave", "BacklogSize", "BacklogStart",
		"Time", "Flushes", "excusable", "commandStats")
	zeros, installed := strings.Repeat("0", 40), enginetest.Installed(t)
	want := redis.Info{
		Engine: installed.Name, Version: installed.Version.String(), Role: fleet.RoleMaster,
		ReplID: master.ReplID, ReplID2: zeros, SecondOffset: -1, Offset: master.Offset,
		Replicas: []redis.Replica{{Addr: r.addr, State: "online", Offset: master.Offset}},
		AOF:      true, SaveOK: true, AOFOK: true, Keys: 3,
		ReplicaReadOnly: true, ReplicaPriority: 100, PasswordOK: true, MasterAuthOK: true,
	}
	if diff := cmp.Diff(want, master, ignore, cmpopts.IgnoreFields(redis.Replica{}, "Silence")); diff != "" {
		t.Errorf("master (-want +got):\n%s", diff)
	}
	want = redis.Info{
		Engine: installed.Name, Version: installed.Version.String(), Role: fleet.RoleReplica,
		ReplID: master.ReplID, ReplID2: zeros, SecondOffset: -1, Offset: master.Offset, Master: m.addr, LinkUp: true,
		SaveOK: true, AOFOK: true, Keys: 3,
		ReplicaReadOnly: true, ReplicaPriority: 7, PasswordOK: true, MasterAuthOK: true,
	}
	if diff := cmp.Diff(want, replica, ignore); diff != "" {
		t.Errorf("replica (-want +got):\n%s", diff)
	}
}

func TestRole(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	m := secured(t)
	r := replicaOf(t, m)
	mc, rc := dial(t, m.addr, password), dial(t, r.addr, password)
	master, err := mc.Role(ctx)
	if err != nil || master.Role != fleet.RoleMaster {
		t.Errorf("role of the master: %+v, %v", master, err)
	}
	waittest.For(t, waittest.Limit, "the replica is connected", func() bool {
		got, err := rc.Role(ctx)
		return err == nil && cmp.Equal(got, redis.Role{
			Role: fleet.RoleReplica, Master: m.addr, LinkState: "connected", Offset: got.Offset,
		})
	})
	errtest.Must(t, rc.ReplicaOf(ctx, fleet.Addr{}))
	if got, err := rc.Role(ctx); err != nil || got.Role != fleet.RoleMaster {
		t.Errorf("role after REPLICAOF NO ONE: %+v, %v", got, err)
	}
	errtest.Must(t, rc.ReplicaOf(ctx, m.addr))
	if got, err := rc.Role(ctx); err != nil || got.Master != m.addr {
		t.Errorf("role after REPLICAOF: %+v, %v", got, err)
	}
}

func TestReplicaLinkDown(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	m := secured(t)
	r := secured(t, fmt.Sprintf("replicaof %s %d", m.addr.Host, m.addr.Port), "masterauth wrong")
	in, err := dial(t, r.addr, password).Observe(ctx)
	errtest.Must(t, err)
	if in.LinkUp || in.LinkDownFor >= 0 || in.MasterAuthOK || !in.PasswordOK {
		t.Errorf("a replica with a wrong masterauth: %+v", in)
	}
}

func TestWritesAndProbeKey(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	m := secured(t)
	r := replicaOf(t, m)
	mc, rc := dial(t, m.addr, password), dial(t, r.addr, password)
	key := fleet.ProbeKey("main")
	if _, found, err := mc.Get(ctx, key); found || err != nil {
		t.Errorf("key before SET: %v, %v", found, err)
	}
	errtest.Must(t, mc.Set(ctx, key, "seen"))
	waittest.For(t, waittest.Limit, "the replica shows the key", func() bool {
		v, found, err := rc.Get(ctx, key)
		return err == nil && found && v == "seen"
	})
	if err := rc.Set(ctx, key, "x"); !errors.Is(err, redis.ErrReadOnly) {
		t.Errorf("write to a replica: %v", err)
	}
	for range 2 {
		if err := mc.Del(ctx, key); err != nil {
			t.Errorf("del: %v", err)
		}
	}
}

//suite:engines
func TestConfig(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	m := secured(t)
	c := dial(t, m.addr, password)
	errtest.Must(t, c.ConfigSet(ctx, "maxmemory", "64mb"))
	got, err := c.ConfigGet(ctx, "maxmemory", "no-such-directive", "appendonly")
	if diff := cmp.Diff(map[string]string{"maxmemory": "67108864", "appendonly": "no"}, got); err != nil || diff != "" {
		t.Errorf("config: %v\n%s", err, diff)
	}
	errtest.Must(t, c.ConfigRewrite(ctx))
	text, err := os.ReadFile(m.conf())
	if err != nil || !strings.Contains(string(text), "maxmemory 64mb") {
		t.Errorf("after CONFIG REWRITE: %v\n%s", err, text)
	}
	// Hazard S15. Remove the directory, because root could write to a read-only one.
	errtest.Must(t, os.RemoveAll(m.dir))
	if err := c.ConfigRewrite(ctx); err == nil {
		t.Error("CONFIG REWRITE into a missing directory gave no error")
	}
	errtest.Must(t, os.Mkdir(m.dir, 0o700))
}

// TestPasswords covers wrong, missing and unneeded passwords, and checks that no error contains
// one.
func TestPasswords(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	withPassword, without, other := secured(t), server(t), secured(t)
	for _, c := range []struct {
		name     string
		addr     fleet.Addr
		password string
		want     error
	}{
		{"right", withPassword.addr, password, nil},
		{"wrong", withPassword.addr, "planted-wrong", redis.ErrAuth},
		{"none given", withPassword.addr, "", redis.ErrAuth},
	} {
		if err := patient.Probe(ctx, c.addr, c.password); !errors.Is(err, c.want) || strings.Contains(fmt.Sprint(err), "planted") {
			t.Errorf("%s: probe: %v; want %v", c.name, err, c.want)
		}
		_, err := dial(t, c.addr, c.password).Observe(ctx)
		if !errors.Is(err, c.want) || strings.Contains(fmt.Sprint(err), "planted") {
			t.Errorf("%s: observe: %v; want %v", c.name, err, c.want)
		}
	}
	in, err := dial(t, without.addr, password).Observe(ctx)
	if err != nil || in.PasswordOK || in.MasterAuthOK {
		t.Errorf("a server without a password: %+v, %v", in, err)
	}
	// On a connection that was authenticated before the change.
	c := dial(t, other.addr, password)
	errtest.Must(t, c.Ping(ctx))
	errtest.Must(t, c.ConfigSet(ctx, "requirepass", "another"))
	if in, err := c.Observe(ctx); err != nil || in.PasswordOK || !in.MasterAuthOK {
		t.Errorf("after requirepass was changed: %+v, %v", in, err)
	}
	if err := patient.Probe(ctx, other.addr, password); !errors.Is(err, redis.ErrAuth) {
		t.Errorf("probe after requirepass was changed: %v", err)
	}
	for _, format := range []string{"%v", "%+v", "%#v", "%s"} {
		if text := fmt.Sprintf(format, c); strings.Contains(text, "planted") {
			t.Errorf("%s of a client shows the password: %s", format, text)
		}
	}
}

func TestConfigSetNeverRepeatsAValue(t *testing.T) {
	t.Parallel()
	c := dial(t, secured(t).addr, password)
	for _, name := range []string{"requirepass", "masterauth", "no-such-directive", "maxmemory"} {
		err := c.ConfigSet(t.Context(), name, "planted-value\n"+strings.Repeat("x", 600))
		if strings.Contains(fmt.Sprint(err), "planted") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestUnreachable checks that calls fail while a server is down and that the first call after its
// restart succeeds.
func TestUnreachable(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	m := secured(t)
	c := dial(t, m.addr, password)
	errtest.Must(t, c.Ping(ctx))
	m.kill()
	for range 10 {
		if _, err := c.Observe(ctx); !errors.Is(err, redis.ErrUnreachable) {
			t.Errorf("observe of a dead server: %v", err)
		}
	}
	if err := redis.Probe(ctx, m.addr, password); !errors.Is(err, redis.ErrUnreachable) {
		t.Errorf("probe of a dead server: %v", err)
	}
	m.start(t)
	if _, err := c.Observe(ctx); err != nil {
		t.Errorf("first call after the start: %v", err)
	}
}

func TestTimeLimits(t *testing.T) {
	t.Parallel()
	m := secured(t, "enable-debug-command yes")
	sleeper := redis.DialTimeout(m.addr, password, 300*time.Millisecond)
	defer func() { _ = sleeper.Close() }()
	waittest.NoError(t, waittest.Limit, func() error { return sleeper.Ping(t.Context()) }) // until it is connected
	stop(t, m)
	defer cont(t, m)
	first, again := sleeper.Ping(t.Context()), sleeper.Ping(t.Context())
	if !errors.Is(first, redis.ErrUnreachable) || fmt.Sprint(first) != fmt.Sprint(again) {
		t.Errorf("own limit: %v, then %v", first, again)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	began := time.Now()
	if err := dial(t, m.addr, password).Ping(ctx); !errors.Is(err, redis.ErrUnreachable) || time.Since(began) >= waittest.Limit {
		t.Errorf("got %v after %v, want the context's deadline to end the call before the client's timeout", err, time.Since(began))
	}
}

// TestLoading checks that Observe reports a loading server without an error.
func TestLoading(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	m := secured(t, "loading-process-events-interval-bytes 1024", "dbfilename dump.rdb", "rdbcompression no")
	c := dial(t, m.addr, password)
	for i := range 600 { // a minute of loading
		errtest.Must(t, c.Set(ctx, fmt.Sprint("key", i), strings.Repeat("x", 2000)))
	}
	if err := c.Shutdown(ctx, false); err != nil {
		t.Fatalf("shutdown: %v", err)
	}
	_ = m.cmd.Wait()
	if _, err := os.Stat(filepath.Join(m.dir, "dump.rdb")); err != nil {
		t.Fatal(err)
	}
	conf, err := os.ReadFile(m.conf())
	errtest.Must(t, err)
	// Microseconds that the engine sleeps for each key that it loads.
	errtest.Must(t, os.WriteFile(m.conf(), append(conf, "key-load-delay 100000\n"...), 0o600))
	m.start(t)
	slow := dial(t, m.addr, password)
	in, err := slow.Observe(ctx)
	if err != nil || !in.Loading || !in.PasswordOK {
		t.Errorf("observe while loading: %+v, %v", in, err)
	}
	if err := slow.Ping(ctx); !errors.Is(err, redis.ErrLoading) {
		t.Errorf("ping while loading: %v", err)
	}
}

func TestShutdown(t *testing.T) {
	t.Parallel()
	m := secured(t)
	c := dial(t, m.addr, password)
	if err := c.Shutdown(t.Context(), true); err != nil {
		t.Errorf("shutdown: %v", err)
	}
	_ = m.cmd.Wait()
	if err := c.Shutdown(t.Context(), true); !errors.Is(err, redis.ErrUnreachable) {
		t.Errorf("shutdown of a server that is gone: %v", err)
	}
}

// TestRefusedValue checks that INFO counts OOM errors, since a rejected value leaves memory below
// the limit.
func TestRefusedValue(t *testing.T) {
	t.Parallel()
	c := dial(t, secured(t, "maxmemory 8mb", `save ""`).addr, password)
	value := strings.Repeat("x", 1<<20)
	refused := 0
	for n := range 20 {
		if err := c.Set(t.Context(), fmt.Sprint(n), value); err != nil {
			refused++
		}
	}
	in, err := c.Observe(t.Context())
	if err != nil || refused == 0 || in.OOMs != int64(refused) {
		t.Errorf("%d were refused, INFO reports %d: %v", refused, in.OOMs, err)
	}
}

// TestBarredManually checks that ACL restrictions are detected on a real server.
func TestBarredManually(t *testing.T) {
	t.Parallel()
	for rules, want := range map[string]string{"~* +@all": "", "~* +@all -@write": "+@all -@write", "~app:* +@all": "~app:*"} {
		c := dial(t, launch(t, "redis-server", freeAddr(t), "user default on >"+password+" "+rules).addr, password)
		if in, err := c.Observe(t.Context()); err != nil || in.Barred != want {
			t.Errorf("%s: barred by %q, want %q: %v", rules, in.Barred, want, err)
		}
	}
}

// TestFunctionsAreData checks that a function library counts as a key.
func TestFunctionsAreData(t *testing.T) {
	t.Parallel()
	m := secured(t)
	raw := goredis.NewClient(&goredis.Options{Addr: m.addr.String(), Password: password, Protocol: 2})
	defer func() { _ = raw.Close() }()
	errtest.Must(t, raw.FunctionLoad(t.Context(), "#!lua name=lib\nredis.register_function('f', function() return 1 end)").Err())
	c := dial(t, m.addr, password)
	if in, err := c.Observe(t.Context()); err != nil || in.Keys != 1 || in.Libraries != 1 {
		t.Errorf("%d keys, %d libraries, %v", in.Keys, in.Libraries, err)
	}
	errtest.Must(t, raw.Set(t.Context(), "k", "v", 0).Err())
	if in, err := c.Observe(t.Context()); err != nil || in.Keys != 2 {
		t.Errorf("%d keys with one in addition to the library, %v", in.Keys, err)
	}
}

// TestRejectedClient checks that INFO counts clients rejected by maxclients.
func TestRejectedClient(t *testing.T) {
	t.Parallel()
	m := secured(t, "maxclients 1")
	c := dial(t, m.addr, password)
	waittest.For(t, waittest.Limit, "the only place", func() bool { return c.Ping(t.Context()) == nil })
	before, err := c.Observe(t.Context())
	errtest.Must(t, err)
	if err := patient.Probe(t.Context(), m.addr, password); err == nil {
		t.Error("there was room for a second client")
	}
	if in, err := c.Observe(t.Context()); err != nil || in.Rejected <= before.Rejected {
		t.Errorf("%d were rejected, and %d before: %v", in.Rejected, before.Rejected, err)
	}
}

// TestErrorReply checks that the reply survives, also if the server closes the connection after it.
func TestErrorReply(t *testing.T) {
	t.Parallel()
	ctx, s := t.Context(), secured(t)
	want := func(password, reply string) {
		t.Helper()
		if _, err := dial(t, s.addr, password).Observe(ctx); redis.ErrorReply(err) != reply ||
			strings.Contains(err.Error(), fleet.NotReachable) {
			t.Errorf("%v, want %s", err, reply)
		}
	}
	want("wrong", "WRONGPASS")
	want("", "NOAUTH")
	errtest.Must(t, dial(t, s.addr, password).ConfigSet(ctx, "maxclients", "1"))
	want(password, "ERR max number of clients reached")
}
