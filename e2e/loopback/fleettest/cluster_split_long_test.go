//go:build long

package fleettest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/health"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/topology/cluster"
)

// TestClusterPartialTakeoverLong promotes replicas that do not know all the slots of their masters.
func TestClusterPartialTakeoverLong(t *testing.T) {
	t.Parallel()
	f := bringCluster(t, 6, nil)
	kept := fillCluster(t, f, 1000)
	// forget removes 200 slots from the view of a shard's replica, and runs more commands in the same transaction.
	forget := func(shard health.Shard, more string) (*health.Instance, fleet.Slots) {
		replica := shard.Servers[slices.IndexFunc(shard.Servers, func(i *health.Instance) bool { return i != shard.Master })]
		slots := cluster.Says(shard.Master).Slots.Lowest(200)
		commands := fmt.Sprintf("MULTI\nCLUSTER DELSLOTSRANGE %d %d\n%sEXEC", slots[0].First, slots[0].Last, more)
		if reply := cli(t, f, seatNode(replica), replica.Addr.Port, commands); strings.Contains(reply, "ERR") {
			t.Fatal(reply)
		}
		return replica, slots
	}

	// The engine's own failover splits the shard, and the coordinator repairs it.
	forget(f.Cluster().Shards[0], "CLUSTER FAILOVER TAKEOVER\n")
	waitDone(t, f, "the split", func(r fleet.Request) bool { return !r.Refused && holds(r.Outcome, "has a second master") })
	f.WaitFor(failoverIn, "verified", assess.Verified)
	kept()

	// A takeover by redfleet includes the missing slots.
	shard := f.Cluster().Shards[1]
	replica, unknown := forget(shard, "")
	server := redis.Network{}.Server(replica.Addr, f.Password())
	defer server.Close()
	if err := server.TakeOver(t.Context(), unknown, nil); err != nil {
		t.Fatal(err)
	}
	if v, _, err := server.Cluster(t.Context()); err != nil || !slices.Equal(v.Self().Slots, cluster.Says(shard.Master).Slots) {
		t.Errorf("the new master has slots %s, want %s: %v", v.Self().Slots, cluster.Says(shard.Master).Slots, err)
	}
	kept()
}
