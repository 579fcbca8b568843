//go:build long

package restart

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	synchronous = "durability = \"synchronous\"\n"
	cluster     = "topology = \"cluster\"\nshards = 3\nreplicas = 2\ninstances = 3\ncluster = { node_timeout = \"5s\" }\n"
	// slow makes each save and load take some seconds.
	slow = "config = { key-load-delay = 20000, rdb-key-save-delay = 10000, loading-process-events-interval-bytes = 1024 }\n"
)

func TestRollingRestartsLong(t *testing.T) {
	for name, c := range map[string]struct{ spec, engine string }{
		"slow":             {spec: sentinel + slow},
		"slow-synchronous": {spec: synchronous + slow},
		"cluster":          {spec: cluster},
		"no-save-points":   {spec: sentinel + `config = { save = "" }`},
		"redis-8":          {synchronous, "redis-8.8.0"},
		"valkey":           {synchronous, "valkey-9.1.0"},
		"valkey-cluster":   {cluster, "valkey-9.1.0"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			newRig(t, c.spec, strings.Fields(c.engine)...).checkRollingRestart()
		})
	}
}

// prepareStop stops a replica's agent, and does what its unit does before SIGTERM.
func (r *rig) prepareStop(addr fleet.Addr) {
	r.t.Helper()
	r.waitInfo(addr, "master_link_status:up", "aof_enabled:1", "aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0")
	errtest.Must(r.t, r.Agents[r.node(addr)].Stop())
	_, err := boot.Yield(r.t.Context(), boot.Options{Config: r.AgentConfig(r.node(addr)), Instance: id(addr), Wait: limit, Stops: true})
	errtest.Must(r.t, err)
}

func (r *rig) terminate(addr fleet.Addr) {
	errtest.Must(r.t, r.Units(r.node(addr)).Stop(r.t.Context(), id(addr)))
}
func (r *rig) kill(addr fleet.Addr) {
	errtest.Must(r.t, r.Units(r.node(addr)).Kill(r.t.Context(), id(addr)))
}

func (r *rig) powerOn(servers ...fleet.Addr) {
	for _, addr := range servers {
		r.Agents[r.node(addr)] = r.StartAgent(r.node(addr), nil)
	}
}

func TestOnlyAFinalSnapshotIsUsedLong(t *testing.T) {
	for name, stop := range map[string]func(r *rig, replica fleet.Addr){
		"stop-abandoned": func(r *rig, replica fleet.Addr) {
			r.prepareStop(replica)
			r.do(replica, "SAVE") // when the pause ends
			r.do(r.master, "INCR", counter)
			r.waitEqual()
			r.kill(replica)
		},
		"failed-command": func(r *rig, replica fleet.Addr) {
			errtest.Must(r.t, r.Agents[r.node(replica)].Stop())
			r.do(replica, "CONFIG", "SET", "replica-ignore-maxmemory", "no", "maxmemory", 1)
			r.do(r.master, "INCR", counter)
			r.waitInfo(replica, "unexpected_error_replies:1")
			r.do(replica, "CONFIG", "SET", "replica-ignore-maxmemory", "yes", "maxmemory", 0)
			r.prepareStop(replica)
			r.terminate(replica)
		},
		"used-before": func(r *rig, replica fleet.Addr) {
			r.prepareStop(replica)
			r.terminate(replica)
			r.powerOn(replica)
			r.waitInfo(replica, "loading:1")
			r.PowerOff(r.node(replica))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, sentinel+slow)
			before := r.fullSyncs()
			stop(r, r.replicas[0])
			r.do(r.master, "INCR", counter)
			r.powerOn(r.replicas[0])
			r.waitEqual()
			if r.fullSyncs() == before {
				t.Error("the replica continued from its snapshot")
			}
		})
	}
}

func TestBacklogGrowsForAnAbsentReplicaLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, sentinel+`config = { maxmemory = "64mb" }`)
	const usual = 4 << 20
	backlog := func(ok func(size int64) bool) {
		t.Helper()
		waittest.NoError(t, limit, func() error {
			in, err := r.At(r.master).Observe(t.Context())
			return errors.Join(err, fleettest.Expect(ok(in.BacklogSize), "the backlog has %d bytes", in.BacklogSize))
		})
	}
	before, replica := r.fullSyncs(), r.replicas[0]
	r.prepareStop(replica)
	r.terminate(replica)
	backlog(func(size int64) bool { return size > 30<<20 && size <= 34<<20 })
	r.do(r.master, "CONFIG", "REWRITE")
	for i := range 128 {
		r.do(r.master, "SET", fmt.Sprint("large", i), strings.Repeat("x", 100<<10))
	}
	backlog(func(size int64) bool { return size > usual && size < 28<<20 })
	r.do(r.master, "INCR", counter)
	r.powerOn(replica)
	r.waitEqual()
	backlog(func(size int64) bool { return size == usual })
	waittest.For(t, limit, "redis.conf has the usual size", func() bool {
		return strings.Contains(fleettest.ReadFile(t, filepath.Join(r.dir(r.master), "redis.conf")), "repl-backlog-size 4mb")
	})
	r.waitConfig(r.master, "maxmemory", fmt.Sprint(64<<20))
	waittest.For(t, limit, "redis.conf has the usual limit", func() bool {
		return strings.Contains(fleettest.ReadFile(t, filepath.Join(r.dir(r.master), "redis.conf")), "maxmemory 64mb")
	})
	if r.fullSyncs() != before {
		t.Error("the replica needed a full sync")
	}
}

// A stopped agent cannot shrink the backlog in time, just as in a burst of writes between two of its polls.
func TestEnlargedBacklogEvictsNothingLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, sentinel+`config = { maxmemory = "64mb", maxmemory-policy = "allkeys-lru" }`)
	r.prepareStop(r.replicas[0])
	r.terminate(r.replicas[0])
	waittest.For(t, limit, "the backlog has grown", func() bool {
		in, err := r.At(r.master).Observe(t.Context())
		return err == nil && in.BacklogSize > 24<<20
	})
	errtest.Must(t, r.Agents[r.node(r.master)].Stop())
	for i := range 3000 { // 48 MB
		r.do(r.master, "SET", fmt.Sprint("large", i), strings.Repeat("x", 16000))
	}
	if in, err := r.At(r.master).Observe(t.Context()); err != nil || in.Evicted > 0 {
		t.Errorf("%d keys were evicted (%v)", in.Evicted, err)
	}
}

func TestColdStartSharesOneForkLong(t *testing.T) {
	for name, spec := range map[string]string{"fast": sentinel, "synchronous": synchronous} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, spec+slow)
			for _, addr := range r.servers() { // only the keys in the base load slowly
				r.do(addr, "BGREWRITEAOF")
				r.waitInfo(addr, "aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0")
			}
			before, syncs := r.logged("Starting BGSAVE for SYNC"), r.fullSyncs()
			r.PowerOff(1, 2, 3)
			r.powerOn(r.servers()...)
			waittest.For(t, limit, "both replicas sync", func() bool { return r.fullSyncs() >= syncs+2 })
			r.waitEqual()
			if forks := r.logged("Starting BGSAVE for SYNC") - before; forks != 1 {
				t.Errorf("the master forked %d times", forks)
			}
			for _, addr := range r.servers() {
				r.waitConfig(addr, "repl-diskless-sync-delay", "0")
			}
		})
	}
}

func (r *rig) waitConfig(addr fleet.Addr, name, value string) {
	r.t.Helper()
	waittest.NoError(r.t, limit, func() error {
		got, _ := r.try(addr, "CONFIG", "GET", name)
		return fleettest.Expect(got == fmt.Sprint([]string{name, value}), "%s has %s", addr, got)
	})
}

func TestCorruptReplicaSyncsAgainLong(t *testing.T) {
	for name, c := range map[string]struct{ spec, file string }{
		"increment": {sentinel, "*.incr.aof"}, "base": {synchronous, "*.base.rdb"}, "manifest": {cluster, "*.manifest"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, c.spec)
			replica := r.replicas[0]
			r.waitInfo(replica, "aof_enabled:1", "aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0")
			errtest.Must(t, r.Agents[r.node(replica)].Stop())
			r.kill(replica)
			files, _ := filepath.Glob(filepath.Join(r.dir(replica), "appendonlydir", c.file))
			text := fleettest.ReadFile(t, files[0])
			at := min(len(text), 45)
			errtest.Must(t, os.WriteFile(files[0], []byte(text[:at]+"\nnonsense\n"+text[at:]), 0o600))
			r.do(r.master, "INCR", counter)
			r.powerOn(replica)
			r.waitEqual()
			fleettest.ReadFile(t, filepath.Join(r.dir(replica), "appendonlydir.removed-1", filepath.Base(files[0])))
		})
	}
}

func TestCacheContinuesWithoutADeadNodeLong(t *testing.T) {
	const cache = `config = { appendonly = "no", save = "" }`
	for name, c := range map[string]struct {
		spec string
		dead int
	}{
		"replica": {sentinel, 2}, "master": {sentinel, 0}, "cluster": {cluster, 2}, "no-sentinels": {"topology = \"replication\"\n", 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, c.spec+cache)
			time.Sleep(6 * time.Second) // agents rely on what they saw some seconds ago
			r.PowerOff(1, 2, 3)
			back := slices.Delete(r.servers(), c.dead, c.dead+1)
			r.powerOn(back...)
			waittest.For(t, limit, "a server accepts writes", func() bool {
				return slices.ContainsFunc(back, func(addr fleet.Addr) bool { _, err := r.try(addr, "INCR", counter); return err == nil })
			})
		})
	}
}

func TestOlderServerGetsLazyFreeingLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, sentinel+`config = { lazyfree-lazy-expire = "no" }`)
	replica := r.replicas[0]
	r.PowerOff(r.node(replica))
	conf := filepath.Join(r.dir(replica), "redis.conf")
	errtest.Must(t, os.WriteFile(conf, regexp.MustCompile(`(?m)^\S*lazy\S* yes\n`).ReplaceAll([]byte(fleettest.ReadFile(t, conf)), nil), 0o600))
	r.powerOn(replica)
	r.waitConfig(replica, "lazyfree-lazy-user-del", "yes")
	r.waitConfig(replica, "lazyfree-lazy-server-del", "yes")
	r.waitConfig(replica, "lazyfree-lazy-expire", "no")
}

// TestFunctionFlushCrashesNoServerLong upgrades the agents of servers that 0.5.0 started with lazy flushes, which
// crash Redis 7.2 when many functions are replaced (hazard E12).
//
//suite:ci
func TestFunctionFlushCrashesNoServerLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, sentinel, "redis-7.2.11")
	flushes := []string{"lazyfree-lazy-user-flush", "replica-lazy-flush"}
	for _, addr := range r.servers() {
		errtest.Must(t, r.Agents[r.node(addr)].Stop())
		r.do(addr, "CONFIG", "SET", flushes[0], "yes", flushes[1], "yes")
		r.do(addr, "CONFIG", "REWRITE")
		r.powerOn(addr)
	}
	for _, addr := range r.servers() {
		for _, name := range flushes {
			r.waitConfig(addr, name, "no")
		}
	}
	var library strings.Builder
	library.WriteString("#!lua name=app\n")
	for i := range 400 {
		fmt.Fprintf(&library, "redis.register_function('f%d', function() return %d end)\n", i, i)
	}
	starts := r.logged("Ready to accept connections")
	for range 200 {
		r.do(r.master, "FUNCTION", "FLUSH")
		r.do(r.master, "FUNCTION", "LOAD", library.String())
	}
	r.waitEqual()
	if n := r.logged("Ready to accept connections") - starts; n > 0 || starts == 0 {
		t.Errorf("the servers started %d times before the deployments, and %d times during them", starts, n)
	}
}
