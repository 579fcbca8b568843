//go:build long

package fleettest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/clusterjobs"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/repair"
	"github.com/redfleet/redfleet/coordinator/operation/shardfailover"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// waitDone waits for a completed operation that satisfies match.
func waitDone(t *testing.T, f *Fleet, what string, match func(fleet.Operation) bool) (op fleet.Operation) {
	t.Helper()
	waittest.NoError(t, failoverTimeout, func() error {
		all := f.state(t).Operations
		for _, op = range all {
			if op.Phase == fleet.OperationDone && match(op) {
				return nil
			}
		}
		return fmt.Errorf("no operation ended with %s: %+v", what, all)
	})
	return op
}

// TestClusterSpreadLong kills each master in turn and checks that the masters end up on separate
// nodes again.
func TestClusterSpreadLong(t *testing.T) {
	t.Parallel()
	for _, n := range []int{3, 6} {
		t.Run(fmt.Sprintf("%d nodes", n), func(t *testing.T) {
			t.Parallel()
			f := bringUpCluster(t, n, nil)
			kept := fillCluster(t, f, 1000)
			for shard := range 3 {
				f.WaitFor(failoverTimeout, "free to vote", func(a fleet.Assessment) bool {
					return assess.Verified(a) && !slices.ContainsFunc(f.Cluster().Shards[shard].Servers, func(i *health.Instance) bool {
						return cluster.ReportOf(i).Stood || cluster.ReportOf(i).Replaced
					})
				})
				old, began := f.Cluster().Shards[shard].Master, time.Now()
				killClusterInstance(t, f, old)
				f.WaitFor(failoverTimeout, "another master", func(a fleet.Assessment) bool {
					return a.Shards[shard].Master != nil && a.Shards[shard].Master.Addr != old.Addr
				})
				f.WaitFor(failoverTimeout, "one master on each machine", func(a fleet.Assessment) bool {
					state, _ := f.World(t.Context())
					return assess.Verified(a) && len(a.Indispensable) == 0 && len(operation.Open(state)) == 0
				})
				t.Logf("shard %d: apart again after %s", shard+1, time.Since(began).Round(time.Millisecond))
				kept()
			}
			state, _ := f.World(t.Context())
			for _, op := range state.Operations {
				if op.Refused || n == 6 || op.Kind != fleet.OperationShardFailover {
					t.Errorf("%s by %s: %s", op.Kind, op.By, op.Outcome)
				}
			}
		})
	}
}

// TestClusterShardFailoverLong fails over every shard while a client writes. The coordinator is
// interrupted after its first request.
func TestClusterShardFailoverLong(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.Apply(fleet.SpecRecord{Spec: f.ClusterSpec(3, nil)})
	asked := make(chan struct{})
	first := f.StartCoordinator(1, func(ctx context.Context, l effect.Label, at effect.Point) error {
		if l == clusterjobs.LabelFailover && at == effect.After {
			close(asked)
			<-ctx.Done()
			return ctx.Err()
		}
		return nil
	})
	for i := range 3 {
		f.StartAgent(i+1, nil)
	}
	before := f.WaitFor(servingTimeout, "verified", assess.Verified)
	w := startWriters(t, 1, 0, clusterClient(t, f))
	op := shardfailover.New(ulid.Make().String(), "a test", time.Now(), "main", 1, 2, 3)
	submit(t, f, op)
	select {
	case <-asked:
	case <-time.After(failoverTimeout):
		t.Fatal("no replica was asked")
	}
	_ = first.Stop()
	f.StartCoordinator(2, nil)
	op = waitDone(t, f, "its id", func(done fleet.Operation) bool { return done.ID == op.ID })
	w.Stop()
	after := f.WaitFor(failoverTimeout, "verified", assess.Verified)
	for i, s := range after.Shards {
		if op.Refused || s.Master.Addr != before.Shards[i].Replicas[0].Addr {
			t.Errorf("shard %d has the master %v: %s", s.Shard, s.Master, op.Outcome)
		}
	}
	t.Log(checkWrites(t, w, clusterClient(t, f)))
	checkClusterYield(t, f)
}

// TestClusterAutomaticRepairLong checks that repairs that cannot lose data run automatically, even
// while a reshard is paused.
func TestClusterAutomaticRepairLong(t *testing.T) {
	t.Parallel()
	f := bringUpCluster(t, 3, nil)
	kept := fillCluster(t, f, 1000)
	paused := newOperation(fleet.OperationReshard)
	paused.Phase, paused.Paused = fleet.OperationMoving, "a test"
	submit(t, f, paused)
	var ms []*health.Instance
	for _, s := range f.Cluster().Shards {
		ms = append(ms, s.Master)
	}
	report := func(shard int, format string, args ...any) {
		t.Helper()
		line := fmt.Sprintf(format, args...)
		if reply := cli(t, f, instanceNode(ms[shard]), ms[shard].Addr.Port, line); !strings.HasSuffix(strings.TrimSpace(reply), "OK") || strings.Contains(reply, "ERR") {
			t.Fatalf("%.30s: %s", line, reply)
		}
	}
	send := func(from, to int, key string) {
		report(from, `MIGRATE %s %d "" 0 5000 AUTH %s KEYS %s`, ms[to].Addr.Host, ms[to].Addr.Port, f.Password(), key)
	}
	var keys []string // in distinct slots of shard 1
	for n := 0; len(keys) < 5; n++ {
		if key := "kept-" + strconv.Itoa(n); fleet.SlotOf(key) < 5000 {
			keys = append(keys, key)
		}
	}
	slot := func(n int) int { return fleet.SlotOf(keys[n]) }
	repaired := func(words ...string) {
		t.Helper()
		waitDone(t, f, words[0], func(op fleet.Operation) bool { return !op.Refused && containsAll(op.Outcome, words...) })
		f.WaitFor(failoverTimeout, "verified", assess.Verified)
		kept()
	}

	report(0, "SET {%s}stays 1", keys[0])
	report(1, "CLUSTER SETSLOT %d IMPORTING %s", slot(0), ms[0].ID)
	report(0, "CLUSTER SETSLOT %d MIGRATING %s", slot(0), ms[1].ID)
	send(0, 1, keys[0])
	report(2, "CLUSTER SETSLOT %d IMPORTING %s", slot(1), ms[0].ID) // as after a failover of the source
	send(0, 2, keys[1])
	report(0, "CLUSTER SETSLOT %d MIGRATING %s", slot(2), ms[2].ID)
	repaired(fmt.Sprintf("migration of slots %d from", slot(0)), "has keys that clients cannot reach", fmt.Sprintf("%d are open only on", slot(2)))
	if n, err := clusterClient(t, f).Exists(t.Context(), "{"+keys[0]+"}stays").Result(); n != 1 || !cluster.ReportOf(f.Cluster().Shards[1].Master).Slots.Has(slot(0)) {
		t.Errorf("the slot has not moved with all its keys: %d, %v", n, err)
	}

	for shard := range ms {
		report(2-shard, "CLUSTER DELSLOTS %d 16383", slot(3))
	}
	repaired("no master owns")

	// Gossip corrects a wrong owner within a second, so run the repair job directly, and set the
	// owner in the same packet as its first query.
	state := f.state(t)
	password, err := secret.NewPassword(f.Password())
	errtest.Must(t, err)
	dialer := &injector{addr: ms[1].Addr.String(), command: "CLUSTER SETSLOT 16000 NODE " + ms[0].ID}
	k := clusterjobs.Open(clusterjobs.Options{Layout: state.Cluster("main"), Password: password, Network: redis.Network{Dialer: dialer}})
	defer k.Close()
	result, err := k.Do(t.Context(), operation.Job{Task: operation.TaskRepair})
	errtest.Must(t, err)
	assign := repair.Act{Deed: repair.Assign, Slots: fleet.SlotsOf(16000), To: ms[2].ID}
	if !slices.ContainsFunc(result.(repair.Result).Repaired, func(f repair.Finding) bool { return reflect.DeepEqual(f.Acts, []repair.Act{assign}) }) {
		t.Errorf("slot 16000 was not reassigned to its owner: %+v", result)
	}
	op := repair.New(ulid.Make().String(), "a test", time.Now(), "main", fleet.RepairChoice{})
	submit(t, f, op)
	if op = waitDone(t, f, "its id", func(done fleet.Operation) bool { return done.ID == op.ID }); op.Refused {
		t.Error(op.Outcome)
	}
	kept()
}

// injector is a dialer that sends command to addr once, just ahead of a CLUSTER NODES query.
type injector struct {
	addr, command string
	sent          atomic.Bool
}

func (i *injector) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil || addr != i.addr {
		return conn, err
	}
	return injectedConn{conn, i}, nil
}

type injectedConn struct {
	net.Conn
	dialer *injector
}

func (c injectedConn) Write(query []byte) (int, error) {
	if !bytes.Contains(query, []byte("NODES")) || c.dialer.sent.Swap(true) {
		return c.Conn.Write(query)
	}
	_, errWrite := fmt.Fprintf(c.Conn, "%s\r\n%s", c.dialer.command, query)
	_, errRead := io.ReadFull(c.Conn, make([]byte, len("+OK\r\n")))
	return len(query), errors.Join(errWrite, errRead)
}

// checkClusterYield checks that a cluster master's pre-stop hook waits for a replica to take
// over.
func checkClusterYield(t *testing.T, f *Fleet) {
	s := f.Cluster().Shards[1]
	replica := s.Servers[slices.IndexFunc(s.Servers, func(i *health.Instance) bool { return i != s.Master })]
	yields := func(wait time.Duration) (string, error) {
		return boot.Yield(t.Context(), boot.Options{Config: f.AgentConfig(instanceNode(s.Master)), Instance: s.Master.Report.ID, Wait: wait})
	}
	if _, err := yields(time.Second); !errors.Is(err, boot.ErrNotYielded) {
		t.Errorf("while no move is running: %v", err)
	}
	submit(t, f, shardfailover.New(ulid.Make().String(), "a test", time.Now(), "main", s.Number))
	if output, err := yields(failoverTimeout); err != nil || output != "it is a replica of "+replica.Addr.String() {
		t.Errorf("%q, %v", output, err)
	}
}

// TestClusterPartialTakeoverLong promotes replicas that do not know all the slots of their masters.
func TestClusterPartialTakeoverLong(t *testing.T) {
	t.Parallel()
	f := bringUpCluster(t, 6, nil)
	kept := fillCluster(t, f, 1000)
	// forget removes 200 slots from the view of a shard's replica, and runs more commands in the same transaction.
	forget := func(shard health.Shard, more string) (*health.Instance, fleet.Slots) {
		replica := shard.Servers[slices.IndexFunc(shard.Servers, func(i *health.Instance) bool { return i != shard.Master })]
		slots := cluster.ReportOf(shard.Master).Slots.Lowest(200)
		commands := fmt.Sprintf("MULTI\nCLUSTER DELSLOTSRANGE %d %d\n%sEXEC", slots[0].First, slots[0].Last, more)
		if reply := cli(t, f, instanceNode(replica), replica.Addr.Port, commands); strings.Contains(reply, "ERR") {
			t.Fatal(reply)
		}
		return replica, slots
	}

	// The engine's own failover splits the shard, and the coordinator repairs it.
	forget(f.Cluster().Shards[0], "CLUSTER FAILOVER TAKEOVER\n")
	waitDone(t, f, "the split", func(op fleet.Operation) bool { return !op.Refused && containsAll(op.Outcome, "has a second master") })
	f.WaitFor(failoverTimeout, "verified", assess.Verified)
	kept()

	// A takeover by redfleet includes the missing slots.
	shard := f.Cluster().Shards[1]
	replica, unknown := forget(shard, "")
	server := redis.Network{}.Server(replica.Addr, f.Password())
	defer server.Close()
	errtest.Must(t, server.TakeOver(t.Context(), unknown, nil))
	if v, _, err := server.Cluster(t.Context()); err != nil || !slices.Equal(v.Self().Slots, cluster.ReportOf(shard.Master).Slots) {
		t.Errorf("the new master has slots %s, want %s: %v", v.Self().Slots, cluster.ReportOf(shard.Master).Slots, err)
	}
	kept()
}
