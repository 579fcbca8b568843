//go:build long

package restart

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

func (r *rig) masterNode() string { return fmt.Sprint("n", r.node(r.Shards("main")[0].Master)) }

// loseExpiry makes the replicas of Valkey 9.1 lose the expiry of a new hash (hazard E15).
func (r *rig) loseExpiry() {
	key := fmt.Sprint(orders, rand.Int())
	for range 100 { // until the master has not deleted the field first
		r.run(fmt.Sprintf("HSET %s a 1 b 1; EXPIRE %[1]s 3600; HPEXPIRE %[1]s 1 FIELDS 1 a", key))
		time.Sleep(2 * time.Millisecond)
		r.run(fmt.Sprintf("HDEL %s b a; HSET %[1]s c 1", key))
		if r.do(r.master, "TTL", key) != "-1" {
			return
		}
		r.run("DEL " + key)
	}
	r.t.Fatal("the engine no longer has the bug")
}

func TestSwitchoversHaltOnADifferenceLong(t *testing.T) {
	for name, spec := range map[string]string{"sentinel": sentinel, "cluster": cluster} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, spec, "valkey-9.1.0")
			r.loseExpiry()
			r.awaitWarning("HEXPIRE")
			const closed = "differs from its master in 1 of its hash keys"
			node := r.masterNode()
			r.Fails(closed, "failover", "main", "--from", node, "--yes")
			drill := []string{"drill", "failover", "main", "--yes"}
			if spec == cluster {
				drill = append(drill, "--shard", "1")
			}
			r.Fails(closed, drill...)
			r.Fails(closed, "drain", node)
			if r.masterNode() != node {
				t.Fatal("the master has moved")
			}
			r.Run("drain", node, "--skip-gate", "copies")
			if r.masterNode() == node {
				t.Error("the master has not moved")
			}
		})
	}
}

// TestHealthyGroupWithExpiringFieldsIsDrainedLong keeps fields expiring and being renewed during the comparison.
func TestHealthyGroupWithExpiringFieldsIsDrainedLong(t *testing.T) {
	for _, engine := range []string{"redis-7.4.7", "redis-8.8.0", "valkey-9.1.0"} {
		t.Run(engine, func(t *testing.T) {
			r := newRig(t, sentinel, engine)
			client := goredis.NewClient(&goredis.Options{Addr: r.master.String(), Password: r.Password(), Protocol: 2, MaxRetries: -1})
			defer client.Close()
			ctx, stop := context.WithCancel(t.Context())
			var writer sync.WaitGroup
			defer writer.Wait()
			defer stop()
			writer.Go(func() {
				for ; ctx.Err() == nil; time.Sleep(2 * time.Millisecond) {
					_, _ = client.Pipelined(ctx, func(p goredis.Pipeliner) error { // fails after the switchover
						for _, key := range []int{0, rand.N(20), rand.N(2000), rand.N(2000)} {
							name, field := fmt.Sprint("session:", key), rand.N(50)
							p.HSet(ctx, name, field, rand.Int())
							p.Do(ctx, "HPEXPIRE", name, 1+rand.N(3000), "FIELDS", 1, field)
						}
						return nil
					})
				}
			})
			r.awaitWarning("HEXPIRE")
			time.Sleep(3 * time.Second) // until fields expire as fast as they are added
			t.Log(r.Try("drain", r.masterNode()).Must(t), r.Run("events"))
		})
	}
}

// TestColdStartKeepsPersistedFieldsLong kills all servers, so that each has only its AOF.
func TestColdStartKeepsPersistedFieldsLong(t *testing.T) {
	for name, spec := range map[string]string{"sentinel": sentinel, "synchronous": synchronous, "cluster": cluster} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, spec, "redis-8.8.0")
			r.run(fmt.Sprintf("HSET %s a paid; HEXPIRE %[1]s 3 FIELDS 1 a; HPERSIST %[1]s FIELDS 1 a; WAIT 2 5000", orders))
			time.Sleep(3 * time.Second)
			r.PowerOff(1, 2, 3)
			r.StartAgents(3)
			r.waitEqual()
			r.Run("verify", "--wait", "--timeout", "3m")
			for _, addr := range r.servers() {
				value, err := r.try(addr, "HGET", orders, "a")
				errtest.Must(t, err)
				if value != "paid" {
					t.Errorf("%s has %q", addr, value)
				}
			}
		})
	}
}

// TestFullDiskDoesNotPreventAStartLong leaves room for the start, but not for the snapshot of a replay.
func TestFullDiskDoesNotPreventAStartLong(t *testing.T) {
	if !inOwnMounts(t) {
		return
	}
	r := newRigOnSmallDisk(t, "redis-8.8.0")
	defer r.unmount()
	large := make([]byte, 4<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(large) // so that it cannot be compressed
	r.do(r.master, "SET", "large", large)
	r.run("HSET h f 1; HEXPIRE h 3600 FIELDS 1 f")
	r.waitInfo(r.master, "aof_buffer_length:0")
	r.PowerOff(1)
	filler := filepath.Join(r.AgentConfig(1).DataDir, "filler")
	if err := os.WriteFile(filler, make([]byte, 64<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("filling the disk: %v", err)
	}
	errtest.Must(t, os.Truncate(filler, errtest.Value(os.Stat(filler)).Size()-(1<<20)))
	r.Agents[1] = r.StartAgent(1, nil)
	r.waitEvent("loads its AOF directly")
	waittest.For(t, limit, "the server has its data", func() bool {
		found, _ := r.try(r.master, "EXISTS", "large", "h")
		return found == "2"
	})
}

// TestSlowScanOfAnAOFDoesNotPreventAStartLong delays the boot fence as a large AOF does that turns out to need no replay.
func TestSlowScanOfAnAOFDoesNotPreventAStartLong(t *testing.T) {
	r := fleettest.NewRig(t)
	r.StartCoordinator(1, nil)
	r.StartAgents(1, "redis-8.8.0")
	r.Run("apply", "--yes", "--wait", "--timeout", "3m", r.WriteSpec(
		"[[group]]\nname = \"main\"\ntopology = \"replication\"\nengine = { version = %q }\nnodes = [\"n1\"]", "8.8.0"))
	server := &rig{Rig: r, t: t, master: fleet.Addr{Host: r.Host(1), Port: fleet.DefaultPort}}
	server.run("SET key value")
	r.PowerOff(1)
	scanned := false
	_, err := boot.Fence(t.Context(), boot.Options{Config: r.AgentConfig(1), Instance: id(server.master), Wait: 2 * time.Second,
		Hook: func(_ context.Context, label effect.Label, at effect.Point) error {
			if label == apply.LabelReplay && at == effect.After {
				scanned = true
				time.Sleep(3 * time.Second)
			}
			return nil
		}})
	if err != nil || !scanned {
		t.Errorf("the AOF was scanned: %t; the fence returned %v", scanned, err)
	}
}

// TestRemovalOfAMasterHaltsOnADifferenceLong keeps damaging the replicas, so that the new member differs too.
func TestRemovalOfAMasterHaltsOnADifferenceLong(t *testing.T) {
	for name, spec := range map[string]string{"sentinel": sentinel, "cluster": cluster} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, spec, "valkey-9.1.0")
			r.PutEngine(4, "valkey-9.1.0")
			r.Agents[4] = r.StartAgent(4, nil)
			r.WaitState("n4 reports", func(s fleet.State) bool { return s.Reports["n4"].Alive })
			node := r.masterNode()
			r.loseExpiry()
			r.awaitWarning("HEXPIRE")
			if name == "cluster" {
				r.Run("node", "remove", node, "--replace-with", "n4", "--yes")
			} else {
				nodes := strings.Replace(`["n1", "n2", "n3"]`, node, "n4", 1)
				r.Run("apply", "--yes", r.WriteSpec("[[group]]\nname = \"main\"\nnodes = %s\n%s%s", nodes, spec,
					`engine = { name = "valkey", version = "9.1.0" }`))
			}
			r.WaitState("the operation halts at the gate", func(s fleet.State) bool {
				r.loseExpiry()
				open := fleet.OpenOperations(s, "main")
				return len(open) == 1 && open[0].Halted && strings.Contains(open[0].Waits, "the copies gate is closed")
			})
			r.Run("operations", "resume", "--skip-gate", "copies")
			r.WaitState("the operation ends", func(s fleet.State) bool { return len(fleet.OpenOperations(s, "main")) == 0 })
			if r.masterNode() == node {
				t.Error("the master has not moved")
			}
		})
	}
}
