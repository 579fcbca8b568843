package keycopy

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestCompareReplicasWhileSlotsMove migrates keys one by one from a master that has a replica.
//
//suite:engines
func TestCompareReplicasWhileSlotsMove(t *testing.T) {
	t.Parallel()
	node := func() server {
		return start(t, "cluster-enabled yes", "cluster-allow-replica-migration no", "cluster-node-timeout 60000")
	}
	source, target, replica := node(), node(), node()
	id := func(s server) string { return s.Do("CLUSTER", "MYID").(string) }
	slots := []any{"CLUSTER", "ADDSLOTS"}
	for slot := 1; slot < fleet.SlotCount; slot++ {
		slots = append(slots, slot)
	}
	source.Do(slots...)
	target.run("CLUSTER ADDSLOTS 0")
	host, port, _ := net.SplitHostPort(target.Addr)
	for _, pair := range [][2]server{{source, target}, {replica, source}, {replica, target}} {
		pair[0].run("CLUSTER MEET " + strings.Replace(pair[1].Addr, ":", " ", 1))
	}
	for _, s := range []server{source, target, replica} {
		waittest.For(t, waittest.Limit, "the cluster has formed", func() bool {
			return strings.Contains(s.Do("CLUSTER", "INFO").(string), "cluster_state:ok")
		})
	}
	for i := range 600 {
		source.Do("SADD", fmt.Sprintf("{%d}%d", i%20, i), "a", "b", "c")
	}
	source.run("SET hidden 1")
	replica.run("CLUSTER REPLICATE " + id(source))
	waittest.For(t, waittest.Limit, "the link is up", func() bool { return replica.Info("master_link_status") == "up" })
	source.Do("EVAL", `redis.set_repl(redis.REPL_NONE) return redis.call("INCR", KEYS[1])`, 1, "hidden")

	var mover sync.WaitGroup
	defer mover.Wait()
	done := make(chan struct{})
	mover.Go(func() {
		defer close(done)
		for tag := range 20 {
			slot := fleet.SlotOf(fmt.Sprint(tag))
			target.Do("CLUSTER", "SETSLOT", slot, "IMPORTING", id(source))
			source.Do("CLUSTER", "SETSLOT", slot, "MIGRATING", id(target))
			for _, key := range list(source.Do("CLUSTER", "GETKEYSINSLOT", slot, 1000)) {
				source.Do("MIGRATE", host, port, key, 0, 60_000, "AUTH", target.Password)
			}
			target.Do("CLUSTER", "SETSLOT", slot, "NODE", id(target))
			source.Do("CLUSTER", "SETSLOT", slot, "NODE", id(target))
		}
	})
	for moving := true; moving; {
		select {
		case <-done:
			moving = false
		default:
		}
		diffs, err := CompareReplicas(t.Context(), Shard{Master: source.Server, Replicas: []Server{replica.Server}}, ReplicaOptions{})
		errtest.Must(t, err)
		if d := diffs[0]; d.Err != nil || d.Differing() > 1 || named(d)["hidden"] != OtherValue {
			t.Fatalf("got %s, %v", d, d.Err)
		}
	}
}
