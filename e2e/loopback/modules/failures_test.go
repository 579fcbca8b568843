//go:build long

package modules

import (
	"os"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/harness/testmodule"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	bloom  = `modules = ["redisbloom"]` + "\n"
	resync = `on_replica_error = "resync"` + "\n"
)

func newBloomRig(t *testing.T, spec string) *rig {
	r := newRig(t, 3, 3)
	for i := range 4 {
		_, err := testmodule.Build(t.Context(), r.modulesDir(i), "redisbloom")
		errtest.Must(t, err)
	}
	r.WaitState("the agents report the module", func(s fleet.State) bool {
		for _, node := range []string{"n1", "n2", "n3"} {
			if report := s.Reports[node].Report; report.LacksModules([]string{"redisbloom"}) != "" {
				return false
			}
		}
		return s.Proxies["p1"].Alive
	})
	r.apply(group("main", 6379, bloom+spec))
	return r
}

func (r *rig) master() *goredis.Client {
	return r.connect(r.Shards("main")[0].Master.String(), "", r.Password())
}

// fail sends each harmless failure n times, also in a transaction and a script.
func (r *rig) fail(c *goredis.Client, n int) {
	ctx, pipe := r.t.Context(), c.Pipeline()
	for range n {
		for _, command := range [][]any{
			{"BF.ADD", "f", "a"}, {"BF.MADD", "f", "a"}, {"CMS.INCRBY", "c", "a", 1, "b", 1}, {"TOPK.INCRBY", "t", "a", 1},
			{"MULTI"}, {"INCR", "n"}, {"BF.INSERT", "f", "a"}, {"EXEC"},
			{"EVAL", "redis.call('INCR', 'n') redis.pcall('BF.ADD', 'f', 'a')", 0},
		} {
			pipe.Do(ctx, command...)
		}
	}
	_, _ = pipe.Exec(ctx)
}

// keepFailing sends harmless failures to every server until the test ends.
func (r *rig) keepFailing() {
	for i := 1; i <= 3; i++ {
		c := r.connect(r.Host(i)+":6379", "", r.Password())
		go func() {
			for ; r.t.Context().Err() == nil; time.Sleep(50 * time.Millisecond) {
				r.fail(c, 1)
			}
		}()
	}
}

// processes returns the run IDs of the servers.
func (r *rig) processes() (ids string) {
	for i := 1; i <= 3; i++ {
		ids += r.connect(r.Host(i)+":6379", "", r.Password()).InfoMap(r.t.Context(), "server").Item("Server", "run_id") + " "
	}
	return ids
}

func (r *rig) awaitOutput(text string, args ...string) {
	r.t.Helper()
	waittest.NoError(r.t, limit, func() error {
		got := r.Try(args...)
		return fleettest.Expect(got.Contains(text), "%s", got)
	})
}

func (r *rig) wantNoSkippedWrite() {
	r.t.Helper()
	if events := r.Try("events"); events.Contains("skipped a write") || events.Contains("could not run a write") {
		r.t.Fatal(events)
	}
}

// TestHarmlessFailuresLong has internal users, so it also covers their permissions.
//
//suite:ci
func TestHarmlessFailuresLong(t *testing.T) {
	t.Parallel()
	r := newBloomRig(t, "own_users = true")
	before := r.processes()
	r.fail(r.master(), 1000)
	r.keepFailing()
	r.Run("failover", "main", "--yes")
	r.WaitServing(limit)
	r.Run("backup", "main", "--to", t.TempDir())
	if r.wantNoSkippedWrite(); r.processes() != before {
		t.Fatal("a server has restarted")
	}

	c := r.master()
	r.fail(c, 500)
	c.Do(t.Context(), "BF.ADD", "f")
	r.fail(c, 500)
	r.awaitOutput("BF.ADD failed with ERR", "events")
}

// TestHarmlessFailuresInFilesLong covers the snapshot of a planned restart, the AOF after a crash, and an import.
func TestHarmlessFailuresInFilesLong(t *testing.T) {
	t.Parallel()
	r := newBloomRig(t, "")
	r.keepFailing()
	r.fail(r.master(), 100)
	r.Run("restart", "main", "--yes", "--wait", "--soak", "1s", "--skip-gate", "fsync,latency")
	if syncs := r.master().InfoMap(t.Context(), "stats").Item("Stats", "sync_full"); syncs != "0" {
		t.Errorf("the restart needed %s full syncs", syncs)
	}
	r.crash()
	r.WaitServing(limit)
	r.Run("failover", "main", "--yes")
	r.wantNoSkippedWrite()

	const stored = "*3\r\n$6\r\nBF.ADD\r\n$1\r\nf\r\n$1\r\na\r\n*3\r\n$3\r\nSET\r\n$8\r\nimported\r\n$1\r\n1\r\n"
	r.apply(group("main", 6379, bloom), group("copy", 6380, bloom))
	aof := t.TempDir() + "/appendonly.aof"
	errtest.Must(t, os.WriteFile(aof, []byte(strings.Repeat(stored, 50)+"*2\r\n$6\r\nBF.ADD\r\n$1\r\nf\r\n"+stored), 0o600))
	r.Fails("problem inserting into filter", "restore", "copy", "--from", aof, "--yes")
	errtest.Must(t, os.WriteFile(aof, []byte(strings.Repeat(stored, 50)), 0o600))
	r.Run("restore", "copy", "--from", aof, "--yes")
	r.do(r.proxy("copy", 7380), "GET", "imported")
}

func TestOnReplicaErrorLong(t *testing.T) {
	t.Parallel()
	r := newBloomRig(t, synchronous)
	follow := func(spec, behavior, warning string) {
		t.Helper()
		r.apply(group("main", 6379, bloom+spec))
		r.awaitOutput(warning, "status", "main")
		for i := 1; i <= 3; i++ {
			c := r.connect(r.Host(i)+":6379", "", r.Password())
			waittest.For(t, limit, "the servers have "+behavior, func() bool {
				return c.ConfigGet(t.Context(), "propagation-error-behavior").Val()["propagation-error-behavior"] == behavior
			})
		}
		r.WaitServing(limit)
	}
	before := r.processes()
	follow(synchronous+resync, "ignore", "is a weaker promise")
	r.fail(r.master(), 10)
	r.do(r.proxy("main", 7379), "SET", "k", 1)
	r.Run("failover", "main", "--yes")
	follow(synchronous, "panic-on-replicas", "the module redisbloom replicates")
	if r.wantNoSkippedWrite(); r.processes() != before {
		t.Fatal("a server has restarted")
	}
	r.master().Do(t.Context(), "BF.ADD", "f", "a")
	r.awaitOutput("could not run a write from its master (BF.ADD failed with ERR)", "events")
	r.awaitOutput("the module replicates this error", "events")
}

// TestResyncAcrossLevelsLong changes the durability level and on_replica_error at once.
func TestResyncAcrossLevelsLong(t *testing.T) {
	t.Parallel()
	r := newBloomRig(t, "")
	r.keepFailing()
	for _, spec := range []string{synchronous + resync, ""} {
		r.apply(group("main", 6379, bloom+spec))
		r.WaitServing(limit)
		r.wantNoSkippedWrite()
	}
}
