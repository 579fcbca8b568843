package redis

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// The instances of outdatedCluster. The master of the replica is down.
const (
	otherMaster = iota
	thirdMaster
	deadMaster
	outdatedReplica
)

// freeClusterPort returns a port below the ephemeral range whose bus port is reserved.
func freeClusterPort(t *testing.T) int {
	t.Helper()
	for range 200 {
		if port := redistest.FreePort(t, "127.0.0.1") - fleet.BusOffset; port < 32768 {
			return port
		}
	}
	t.Fatal("found no port for a cluster")
	return 0
}

// outdatedCluster starts a replica with a key in each of two slots. It assigns the slot of {a} to otherMaster, whereas
// the masters assign it to owner. The instance absent is not started.
func outdatedCluster(t *testing.T, owner, absent int) (*Server, map[int]*redistest.Proc) {
	t.Helper()
	contested := fleet.SlotsOf(fleet.SlotOf("a"))
	var nodes []nodesconf.Node
	for i, slots := range []fleet.Slots{{{First: 0, Last: 4999}}, {{First: 5000, Last: 9999}}, {{First: 10000, Last: 16383}}, nil} {
		nodes = append(nodes, nodesconf.Node{ID: strings.Repeat(fmt.Sprint(i), 40), Epoch: uint64(i + 1),
			Addr: fleet.Addr{Host: "127.0.0.1", Port: freeClusterPort(t)}, Slots: slots.Without(contested)})
	}
	nodes[outdatedReplica].Replica, nodes[outdatedReplica].Follows = true, nodes[deadMaster].ID
	dataDir := t.TempDir()
	plain, _ := redistest.Serve(t, dataDir, "")
	plain.Do("MSET", "{a}", 1, "{d}", 1)
	plain.Do("SAVE")
	var shardID func(master string) string
	if version := plain.Info("redis_version"); !strings.HasPrefix(version, "6.") && !strings.HasPrefix(version, "7.0.") {
		shardID = func(master string) string { return master }
	}
	plain.Stop(syscall.SIGKILL)
	procs := map[int]*redistest.Proc{}
	for i, n := range nodes {
		if i == deadMaster || i == absent {
			continue
		}
		dir, believed := t.TempDir(), owner
		if i == outdatedReplica {
			dir, believed = dataDir, otherMaster
		}
		v := nodesconf.View{Myself: n.ID, Nodes: append([]nodesconf.Node{}, nodes...), CurrentEpoch: 4}
		v.Nodes[believed].Slots = v.Nodes[believed].Slots.With(contested)
		redistest.Write(t, dir, nodesconf.File, []byte(v.Format(shardID)))
		conf := fmt.Sprintf("bind %s\nport %d\ndir %q\nsave \"\"\nrequirepass pw\ncluster-enabled yes\n"+
			"cluster-announce-ip %[1]s\ncluster-node-timeout 600000\n", n.Addr.Host, n.Addr.Port, dir)
		procs[i] = redistest.Start(t, redistest.Write(t, dir, "redis.conf", []byte(conf)), n.Addr.String(), "pw")
	}
	replica := Network{Timeout: waittest.Limit}.Server(nodes[outdatedReplica].Addr, "pw")
	t.Cleanup(func() { _ = replica.Close() })
	return replica, procs
}

// TestPromotionWithAnOutdatedSlotMap checks that a promotion deletes no key of the replica's shard, and takes no slot
// from another shard. Only Valkey deletes keys when it is promoted, so only there can a promotion be refused.
//
//suite:engines
func TestPromotionWithAnOutdatedSlotMap(t *testing.T) {
	t.Parallel()
	contested := fleet.SlotsOf(fleet.SlotOf("a"))
	for name, c := range map[string]struct {
		owner, absent int
		unknown       fleet.Slots
		force         bool
		refused       string
	}{
		"takeover":                           {owner: deadMaster, absent: -1},
		"takeover with the slot":             {owner: deadMaster, absent: otherMaster, unknown: contested},
		"forced election":                    {owner: deadMaster, absent: -1, force: true},
		"the slot has really moved":          {owner: otherMaster, absent: -1},
		"the presumed owner is down":         {owner: deadMaster, absent: otherMaster, refused: "cannot confirm"},
		"it has moved on to a silent master": {owner: thirdMaster, absent: thirdMaster, refused: "as their owner"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			replica, procs := outdatedCluster(t, c.owner, c.absent)
			promote := func() error { return replica.TakeOver(t.Context(), c.unknown, nil) }
			if c.force {
				promote = func() error { return replica.Promote(t.Context(), Forced) }
				waittest.For(t, waittest.Limit, "the voters are ready", func() bool {
					v, _, _ := replica.Cluster(t.Context())
					other, _ := v.Node(strings.Repeat(fmt.Sprint(otherMaster), 40))
					third, _ := v.Node(strings.Repeat(fmt.Sprint(thirdMaster), 40))
					votes := func(i int) bool { // Valkey does not vote just after its start
						return strings.Contains(fmt.Sprint(procs[i].Do("CLUSTER", "INFO")), "cluster_state:ok")
					}
					return other.Reached && third.Reached && votes(otherMaster) && votes(thirdMaster)
				})
			}
			p, err := procs[outdatedReplica], promote()
			if c.refused != "" && p.Info("valkey_version") != "" {
				if err == nil || !strings.Contains(err.Error(), c.refused) || p.Info("role") != "slave" {
					t.Errorf("got %v and the role %s, want a refusal with %q", err, p.Info("role"), c.refused)
				}
			} else {
				errtest.Must(t, err)
				waittest.For(t, waittest.Limit, "the replica is promoted", func() bool { return p.Info("role") == "master" })
			}
			v, _, err := replica.Cluster(t.Context())
			errtest.Must(t, err)
			if c.owner != deadMaster && len(v.Self().Slots.Common(contested)) > 0 {
				t.Errorf("it took slot %s from another shard", contested)
			}
			if keys := p.Do("DBSIZE"); c.owner != otherMaster && keys != int64(2) {
				t.Errorf("it has %d of its 2 keys", keys)
			}
		})
	}
}
