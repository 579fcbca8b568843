//go:build integration || long

package fleettest

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// restartingReplica is a replica whose master can be made to postpone full syncs.
type restartingReplica struct {
	f               *Fleet
	node            int
	id              fleet.InstanceID
	key             string
	master, replica *redis.Server
}

// restart kills the replica, and returns the reply to the first read that the new process does not answer with LOADING.
func (r restartingReplica) restart(t *testing.T) (value string, err error) {
	t.Helper()
	before := errtest.Value(r.replica.Observe(t.Context())).RunID
	killInstance(t, r.f, r.node, r.id)
	waittest.For(t, servingTimeout, "the replica runs again", func() bool {
		if info, errInfo := r.replica.Observe(t.Context()); errInfo != nil || info.RunID == before {
			return false
		}
		value, _, err = r.replica.Get(t.Context(), r.key)
		return !errors.Is(err, redis.ErrLoading) && !errors.Is(err, redis.ErrUnreachable) &&
			redis.ErrorReply(err) != "CLUSTERDOWN"
	})
	return value, err
}

func (r restartingReplica) check(t *testing.T) {
	ctx, dir := t.Context(), apply.Dir(r.f.AgentConfig(r.node).DataDir, r.id)
	errtest.Must(t, r.master.Set(ctx, r.key, "yes"))
	waittest.For(t, servingTimeout, "the replica has written the key to its AOF", func() bool {
		value, _, _ := r.replica.Get(ctx, r.key)
		info, _ := r.replica.Observe(ctx)
		return value == "yes" && info.AOF && !info.AOFRewrite && !info.AOFPending && r.allowsStaleReads(t)
	})
	errtest.Must(t, r.master.ConfigSet(ctx, "repl-diskless-sync-delay", "3600"))
	if value, err := r.restart(t); value != "yes" {
		t.Fatalf("a replica that restarted with its data answers %q, %v", value, err)
	}

	for _, name := range []string{"dump.rdb", "appendonly.aof", "appendonlydir"} {
		errtest.Must(t, os.RemoveAll(filepath.Join(dir, name)))
	}
	for range 2 { // the second start finds the empty files of the first
		if value, err := r.restart(t); !errors.Is(err, redis.ErrLinkDown) {
			t.Fatalf("a replica without data answers %q, %v; want MASTERDOWN", value, err)
		}
	}
	if err := errors.Join(r.replica.Ping(ctx), r.replica.RewriteAOF(ctx)); err != nil || r.allowsStaleReads(t) {
		t.Fatalf("the agent's own commands failed, or ended the refusal: %v", err)
	}

	errtest.Must(t, r.master.ConfigSet(ctx, "repl-diskless-sync-delay", "0"))
	waittest.For(t, servingTimeout, "the replica has synced, and no longer refuses reads", func() bool {
		value, _, _ := r.replica.Get(ctx, r.key)
		return value == "yes" && r.allowsStaleReads(t) && !strings.Contains(ReadFile(t, filepath.Join(dir, "redis.conf")), "stale-data no")
	})
	r.f.WaitServing(servingTimeout)
}

func (r restartingReplica) allowsStaleReads(t *testing.T) bool {
	live, _ := r.replica.ConfigGet(t.Context(), redis.ServeStale)
	return live[redis.ServeStale] == "yes"
}

// TestReplicaWithoutDataRefusesReads checks that a replica that waits for a full sync serves reads only if it has data.
//
//suite:engines
func TestReplicaWithoutDataRefusesReads(t *testing.T) {
	t.Parallel()
	groups := bothTopologies()
	if enginetest.Installed(t).Version.Major() >= 7 {
		groups["synchronous"] = func(g *fleet.GroupSpec) { g.Durability = fleet.Synchronous }
	}
	for name, edit := range groups {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := bringUp(t, 3, edit)
			master := f.master(t)
			replica := others(master)[0]
			restartingReplica{f, replica, instanceID(fleet.KindRedis), "kept", f.Redis(master), f.Redis(replica)}.check(t)
		})
	}
}

//suite:engines
func TestClusterReplicaWithoutDataRefusesReads(t *testing.T) {
	t.Parallel()
	f := bringUpCluster(t, 3, nil)
	shard := f.Cluster().Shards[0]
	for _, s := range shard.Servers {
		if s.Addr == shard.Master.Addr {
			continue
		}
		r := restartingReplica{f: f, id: fleet.NewInstanceID(fleet.KindRedis, "main", s.Addr.Port),
			key: "{b}", master: f.At(shard.Master.Addr), replica: f.At(s.Addr)} // the key is in the first third of the slots
		for r.node = 1; f.Host(r.node) != s.Addr.Host; {
			r.node++
		}
		r.check(t)
		return
	}
	t.Fatal("the shard has no replica")
}
