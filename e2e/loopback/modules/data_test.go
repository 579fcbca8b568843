//go:build long

package modules

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/data/storage"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestClusterWithModuleLong gives a cluster a module, and compares every key after a failover, a scale-out, an upgrade
// and a restore to a point in time.
func TestClusterWithModuleLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 4, 4, "redis-8.8.0")
	cluster := func(shards int, more string) string {
		return fmt.Sprintf("[[group]]\nname = \"main\"\ntopology = \"cluster\"\nnodes = [\"n1\", \"n2\", \"n3\", \"n4\"]\nshards = %d\n"+
			"instances = 2\ncluster = { node_timeout = \"10s\" }\n%s\n", shards, more)
	}
	const module = `modules = ["counter 5"]` + "\n"
	r.apply(cluster(3, ""))
	c := r.proxy("main", 7379)
	check := r.count(c, "early")
	r.apply(cluster(3, module))
	check()
	for n := range 200 {
		r.do(c, "COUNTER.ADD", fmt.Sprint("counter", n), n)
		r.do(c, "SET", fmt.Sprint("plain", n), n)
	}
	r.checkProxy(c, r.proxy("main", 8379))
	want := r.contents("main")

	r.Run("failover", "main", "--shard", "1", "--yes")
	r.wantContents("main", "after a failover", want)
	r.apply(cluster(4, module))
	r.wantContents("main", "after a scale-out", want)
	r.apply(cluster(4, module+`engine = { name = "redis", version = "8.8" }`))
	r.wantContents("main", "after an upgrade", want)

	store, server := t.TempDir(), filepath.Join(r.AgentConfig(1).EnginesDir, "redis-8.8.0", "bin", "redis-server")
	r.Run("backup", "main", "--to", store)
	r.Run("backup", "verify", "main", "--from", store, "--redis-server", server)
	awaitSecond := r.follow(store)
	for n := 150; n < 250; n++ { // a new counter depends on the module's argument
		r.do(c, "COUNTER.ADD", fmt.Sprint("counter", n), 1)
	}
	want, at := r.contents("main"), awaitSecond()
	r.do(c, "COUNTER.ADD", "counter1", 1000)
	r.do(c, "DEL", "counter2")
	r.Run("restore", "main", "--from", store, "--to", at.UTC().Format(time.DateTime), "--overwrite", "main", "--redis-server", server)
	r.wantContents("main", "after a restore", want)
	r.Run("verify")
}

// follow records the log of group main until the result is called. That returns a later second that can be restored.
func (r *rig) follow(store string) (awaitSecond func() time.Time) {
	s, err := storage.Open(r.t.Context(), store, storage.Access{})
	fleettest.Must(r.t, err)
	repo, servers := backup.Open(s, r.Name, "main", r.Key), r.servers("main")
	options := backup.FollowOptions{Spool: r.t.TempDir(), Every: time.Second}
	ctx, stop := context.WithCancel(r.t.Context())
	var follower sync.WaitGroup
	r.t.Cleanup(func() { follower.Wait(); _ = s.Close() })
	follower.Go(func() {
		_ = repo.Follow(ctx, func(context.Context) (shards.Servers, error) { return servers, nil }, options) // until stop
	})
	return func() (second time.Time) {
		defer stop()
		after := time.Now()
		waittest.For(r.t, limit, "the log has another second", func() bool {
			listing, err := repo.List(ctx)
			fleettest.Must(r.t, err)
			for _, w := range listing.Windows {
				second = w.To
			}
			return second.After(after)
		})
		return second
	}
}

// TestCopyModuleKeysLong imports and restores the keys of both modules, and is refused wherever one is missing.
func TestCopyModuleKeysLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, 3)
	r.apply(group("main", 6379, `modules = ["counter", "redisearch"]`), group("bare", 6400, ""))
	source, from := redistest.Serve(t, t.TempDir(), "", "loadmodule "+buildModule(t, t.TempDir()),
		"loadmodule /usr/lib/redis/modules/redisearch.so")
	r.index(source.Client)
	source.Do("COUNTER.ADD", "visits", 3)
	source.Do("COUNTER.ADD", "sessions", 1)
	source.Do("PEXPIRE", "sessions", 3600_000)
	c, bare := r.proxy("main", 7379), r.proxy("bare", 7400)
	r.do(bare, "SET", "own", "kept")
	untouched := r.contents("bare")

	r.Fails("Add the module", "import", "bare", "--from", from.String(), "--overwrite", "bare", "--cut-over")
	r.Run("import", "main", "--from", from.String(), "--cut-over")
	r.wantSearch(c)
	want, store := r.contents("main"), t.TempDir()
	r.Run("backup", "main", "--to", store)
	r.Run("backup", "verify", "main", "--from", store)
	r.withoutLocalModules(func() {
		r.Fails("could not be verified", "backup", "verify", "main", "--from", store)
		r.Fails("put counter.so in", "restore", "main", "--from", store, "--overwrite", "main")
	})
	r.Fails("module type a-counter (", "restore", "bare", "--of", "main", "--from", store, "--overwrite", "bare")
	r.wantContents("bare", "after the refusals", untouched)

	r.do(c, "FLUSHALL")
	if got := r.Try("restore", "main", "--from", store); got.Code != 0 || got.Contains("not compared") || got.Contains("differ") {
		t.Error(got)
	}
	r.wantContents("main", "after a restore", want)
	r.wantSearch(c)
	if c.TTL(t.Context(), "sessions").Val() < time.Minute {
		t.Error("the counter has lost its expiry")
	}

	r.do(c, "COUNTER.ADD", "visits", 1)
	ours, err := keycopy.OpenGroup(t.Context(), r.servers("main"))
	fleettest.Must(t, err)
	theirs, err := keycopy.Open(t.Context(), keycopy.Shard{Master: keycopy.Server{Addr: from.String()}})
	fleettest.Must(t, err)
	diff, err := keycopy.Compare(t.Context(), ours, theirs)
	changed := keycopy.Difference{Key: keycopy.Key{Name: "visits"}, How: keycopy.OtherValue}
	if err != nil || !slices.Equal(diff.Keys, []keycopy.Difference{changed}) {
		t.Errorf("after a change of one counter: %s, %v", diff, err)
	}
}
