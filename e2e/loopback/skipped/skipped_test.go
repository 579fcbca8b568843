//go:build long

package skipped

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const (
	limit = 2 * time.Minute

	sentinel  = `sentinel = { down_after = "5s", failover_timeout = "6s" }` + "\n"
	cluster   = "topology = \"cluster\"\nshards = 3\nreplicas = 2\ninstances = 3\ncluster = { node_timeout = \"5s\" }\n"
	snapshots = `config = { appendonly = "no", save = "3600 1" }` + "\n"
	// The keys are in the first shard of a cluster.
	skippedKey, laterKey = "{b}skipped", "{b}later"
)

// rig is the group main on three nodes, with the initial servers of its first shard.
type rig struct {
	*fleettest.Rig
	t        *testing.T
	master   fleet.Addr
	replicas []fleet.Addr
	// restarts lets the agents stop a server for a restart.
	restarts atomic.Bool
}

func newRig(t *testing.T, spec string) *rig {
	r := &rig{Rig: fleettest.NewRig(t), t: t}
	r.StartCoordinator(1, nil)
	for i := 1; i <= 3; i++ {
		r.startAgent(i)
	}
	r.apply(spec)
	shard := r.Shards("main")[0]
	r.master, r.replicas = shard.Master, shard.Replicas
	r.do(r.master, "SET", "{b}first", 1)
	return r
}

func (r *rig) apply(spec string) {
	r.t.Helper()
	path := r.WriteSpec("[[group]]\nname = \"main\"\nengine = %q\nnodes = [\"n1\", \"n2\", \"n3\"]\n%s",
		enginetest.Installed(r.t).Name, spec)
	r.Run("apply", path, "--yes", "--wait", "--timeout", "3m")
}

func (r *rig) startAgent(i int) {
	r.Agents[i] = r.StartAgent(i, func(o *agent.Options) {
		o.Hook = func(_ context.Context, l effect.Label, _ effect.Point) error {
			if l == apply.LabelRestart && !r.restarts.Load() {
				return apply.ErrLater
			}
			return nil
		}
	})
}

func (r *rig) node(addr fleet.Addr) int {
	return 1 + slices.Index([]string{r.Host(1), r.Host(2), r.Host(3)}, addr.Host)
}

func (r *rig) try(addr fleet.Addr, command ...any) (string, error) {
	c := goredis.NewClient(&goredis.Options{Addr: addr.String(), Password: r.Password(), Protocol: 2, MaxRetries: -1,
		DialerRetries: 1, ReadTimeout: limit})
	defer c.Close()
	reply, err := c.Do(r.t.Context(), command...).Result()
	return fmt.Sprint(reply), err
}

func (r *rig) do(addr fleet.Addr, command ...any) {
	r.t.Helper()
	_, err := r.try(addr, command...)
	errtest.Must(r.t, err)
}

// shows returns an error unless the reply to a command contains a text.
func (r *rig) shows(addr fleet.Addr, text string, command ...any) error {
	reply, err := r.try(addr, command...)
	return errors.Join(err, fleettest.Expect(strings.Contains(reply, text), "%s does not show %s: %s", addr, text, reply))
}

func (r *rig) await(addr fleet.Addr, text string, command ...any) {
	r.t.Helper()
	waittest.NoError(r.t, limit, func() error { return r.shows(addr, text, command...) })
}

// skip makes replicas refuse the write of skippedKey, and waits until that is reported.
func (r *rig) skip(replicas ...fleet.Addr) {
	r.t.Helper()
	usual := r.State().Groups["main"].MemoryLimit
	for _, addr := range replicas {
		r.await(addr, "{b}first", "KEYS", "*")
		r.do(addr, "CONFIG", "SET", "replica-ignore-maxmemory", "no")
		r.do(addr, "CONFIG", "SET", "maxmemory", 1)
	}
	r.do(r.master, "SET", skippedKey, 1)
	for _, addr := range replicas {
		r.await(addr, "unexpected_error_replies:1", "INFO", "stats")
		r.do(addr, "CONFIG", "SET", "maxmemory", usual)
		r.do(addr, "CONFIG", "SET", "replica-ignore-maxmemory", "yes")
		r.awaitOutput("verify", "has skipped a write that it could not run")
		r.await(addr, "slave_priority:0", "INFO", "replication")
	}
}

func (r *rig) awaitOutput(command, text string) {
	r.t.Helper()
	waittest.NoError(r.t, limit, func() error {
		got := r.Try(command)
		return fleettest.Expect(got.Contains(text), "%s", got)
	})
}

func each(t *testing.T, specs map[string]string, test func(*rig)) {
	for name, spec := range specs {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newRig(t, spec))
		})
	}
}

func TestReplicasSyncOneAtATimeLong(t *testing.T) {
	each(t, map[string]string{"sentinel": sentinel, "cluster": cluster + snapshots}, func(r *rig) {
		r.skip(r.replicas...)
		r.awaitOutput("status", "has skipped a write")
		r.awaitOutput("events", "has skipped a write from its master")
		r.do(r.master, "CONFIG", "SET", "rdb-key-save-delay", 5_000_000) // a sync outlasts the other replica's turn
		r.restarts.Store(true)
		linked := func(i int) bool { return r.shows(r.replicas[i], "master_link_status:up", "INFO", "replication") == nil }
		waittest.NoError(r.t, limit, func() error {
			if !linked(0) && !linked(1) && !linked(0) {
				r.t.Fatal("both replicas are out of sync at the same time")
			}
			return errors.Join(r.shows(r.replicas[0], skippedKey, "KEYS", "*"), r.shows(r.replicas[1], skippedKey, "KEYS", "*"))
		})
		r.do(r.master, "CONFIG", "SET", "rdb-key-save-delay", 0)
		r.WaitServing(limit)
		for _, addr := range r.replicas {
			r.await(addr, "slave_priority:100", "INFO", "replication")
		}
	})
}

// The replica's snapshot would allow a partial sync.
func TestSkipOutlivesRestartsLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, sentinel+snapshots)
	replica := r.replicas[0]
	r.skip(replica)
	errtest.Must(t, r.Agents[r.node(replica)].Stop())
	r.do(replica, "CONFIG", "RESETSTAT")
	r.do(replica, "CONFIG", "SET", "replica-priority", 100)
	r.startAgent(r.node(replica))
	r.await(replica, "slave_priority:0", "INFO", "replication")
	r.try(replica, "SHUTDOWN", "SAVE")
	r.await(replica, skippedKey, "KEYS", "*")
	r.WaitServing(limit)
}

func TestIntactCopyGoesFirstLong(t *testing.T) {
	each(t, map[string]string{"sentinel": sentinel, "cluster": cluster}, func(r *rig) {
		r.skip(r.replicas[0])
		r.PowerOff(r.node(r.master))
		r.await(r.replicas[1], "role:master", "INFO", "replication")
	})
}

func TestOlderCopyGoesLastLong(t *testing.T) {
	each(t, map[string]string{"sentinel": sentinel, "cluster": cluster}, func(r *rig) {
		newer, older := r.replicas[0], r.replicas[1]
		r.skip(newer)
		errtest.Must(r.t, r.Agents[r.node(older)].Stop())
		r.try(older, "SHUTDOWN")
		r.do(r.master, "SET", laterKey, strings.Repeat("x", 1<<16))
		r.await(newer, laterKey, "KEYS", "*")
		r.PowerOff(r.node(r.master))
		r.startAgent(r.node(older))
		r.await(newer, "role:master", "INFO", "replication")
		r.await(older, laterKey, "KEYS", "*")
	})
}

func TestBackupAvoidsTheReplicaLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, sentinel)
	r.skip(r.replicas...)
	r.Fails("has skipped writes", "backup", "main", "--to", t.TempDir())
}
