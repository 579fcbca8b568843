//go:build integration || long

package fleettest

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const killedMaster = "killed the replaced master on "

// patientClient connects to a server. It neither retries nor times out.
func patientClient(t *testing.T, f *Fleet, addr fleet.Addr) *goredis.Client {
	c := goredis.NewClient(&goredis.Options{Addr: addr.String(), Password: f.Password(), MaxRetries: -1, ReadTimeout: -1})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// TestReplacedMasterInAScriptIsKilled checks that the script's client gets no acknowledgement, and that the write that the
// master has acknowledged but not replicated is in its kept files.
//
//suite:engines
func TestReplacedMasterInAScriptIsKilled(t *testing.T) {
	t.Parallel()
	f := bringUp(t, 3, quickDetection)
	old := f.master(t)
	c, ctx := patientClient(t, f, addrOf(f, old)), t.Context()
	errtest.Must(t, c.Set(ctx, "replicated", 1, 0).Err())
	time.Sleep(masterPollDelay) // for the agent to record the position
	// The replicas reconnect within a second, so the script must follow in the same round trip. WAIT flushes the AOF.
	replies, _ := c.Pipelined(ctx, func(p goredis.Pipeliner) error {
		p.Do(ctx, "CONFIG", "SET", "lua-time-limit", "600000")
		p.ClientKillByFilter(ctx, "TYPE", "replica")
		p.Set(ctx, "unreplicated", "only-on-the-old-master", 0)
		p.Do(ctx, "WAIT", 9, 1)
		p.Eval(ctx, `redis.call('SET', 'job', 1) local last = redis.call('TIME')[1] + 90
			while redis.call('TIME')[1] + 0 < last do end return 1`, nil)
		return nil
	})
	if replies[len(replies)-1].Err() == nil {
		t.Fatal("the replaced master has acknowledged the script")
	}
	waitEvent(t, f, failoverTimeout, killedMaster+node(old))
	now := f.master(t)
	if _, found, err := f.Redis(now).Get(ctx, "unreplicated"); err != nil || now == old {
		t.Fatalf("the master is n%d, and was n%d (%v)", now, old, err)
	} else if found {
		return // a replica has reconnected in that millisecond
	}
	waitEvent(t, f, failoverTimeout, "redfleet restore NEW-GROUP")
	var kept strings.Builder
	filepath.WalkDir(filepath.Join(apply.Dir(f.AgentConfig(old).DataDir, redisID), "kept"), func(path string, _ os.DirEntry, _ error) error {
		text, _ := os.ReadFile(path)
		kept.Write(text)
		return nil
	})
	if !strings.Contains(kept.String(), "only-on-the-old-master") {
		t.Error("the kept files lack the unreplicated write")
	}
}

// TestReplacedShardMasterIsKilled stops a shard's master, with a write waiting in its socket.
func TestReplacedShardMasterIsKilled(t *testing.T) {
	t.Parallel()
	f := bringUpCluster(t, 6, nil)
	shard := f.Cluster().Shards[0]
	c := patientClient(t, f, shard.Master.Addr)
	errtest.Must(t, c.Ping(t.Context()).Err())
	signal(t, f, instanceNode(shard.Master), fleet.KindRedis, syscall.SIGSTOP)
	reply := make(chan error, 1)
	go func() { reply <- c.Set(t.Context(), "{"+shard.Probe+"}job", 1, 0).Err() }()
	waitEvent(t, f, failoverTimeout, killedMaster+shard.Master.Node)
	if err := <-reply; err == nil {
		t.Error("the replaced master has acknowledged a write")
	}
	f.WaitFor(failoverTimeout, "the cluster is healthy", clusterHealthy)
}

// TestBlockedServersWithoutSuccessorAreKept stops the replica of a group of two, and then its master too.
//
//suite:engines
func TestBlockedServersWithoutSuccessorAreKept(t *testing.T) {
	t.Parallel()
	f := bringUp(t, 2, quickDetection)
	master := f.master(t)
	for _, i := range []int{3 - master, master} {
		signal(t, f, i, fleet.KindRedis, syscall.SIGSTOP)
		time.Sleep(4 * time.Second) // an agent waits about 3 s for a reply
	}
	signal(t, f, master, fleet.KindRedis, syscall.SIGCONT)
	for i := 1; i <= 2; i++ { // or the replica could still be promoted
		waittest.For(t, failoverTimeout, "the sentinels find the master up", func() bool {
			m, err := f.Sentinel(i).Master(t.Context(), "main")
			return err == nil && !m.Down() && !m.Has("failover_in_progress")
		})
	}
	signal(t, f, 3-master, fleet.KindRedis, syscall.SIGCONT)
	if f.WaitServing(failoverTimeout); strings.Contains(f.Log.String(), killedMaster) {
		t.Error("a server was killed")
	}
}
