//go:build e2e

package chaos

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/drill/history"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
)

const (
	// nodeTimeout equals down-after, so faults last equally long in both topologies.
	nodeTimeout = downAfter
	// minorityWriteLimit bounds how long an isolated master accepts writes: up to half a node timeout
	// until its next ping, then a full one, plus a 100 ms timer tick for each.
	minorityWriteLimit = nodeTimeout*3/2 + 200*time.Millisecond + lagMargin
	// oneWayWriteLimit is the bound for a master that can receive but not send. Each peer pings it once
	// more, up to half a node timeout and a tick into the partition. The master treats the gossip
	// as pongs from other nodes and delays its own ping (clusterProcessGossipSection;
	// TestCutOffInACluster in e2e/sim/redismodel).
	oneWayWriteLimit = minorityWriteLimit + nodeTimeout/2 + 100*time.Millisecond
)

// clustered reports whether TOPOLOGY selects a cluster.
func clustered(t *testing.T) bool {
	topology := os.Getenv("TOPOLOGY")
	if !slices.Contains([]string{"", "sentinel", "cluster"}, topology) {
		t.Fatalf("TOPOLOGY is %q; it should be sentinel or cluster", topology)
	}
	return topology == "cluster"
}

func kindsOf(t *testing.T) []kind {
	if clustered(t) {
		return clusterKinds()
	}
	return kinds()
}

// clusterKinds returns the faults that need no sentinel, plus cluster-specific ones. The shared
// master faults hit all masters simultaneously, leaving none to vote.
func clusterKinds() []kind {
	common := slices.DeleteFunc(kinds(), func(k kind) bool {
		return slices.Contains([]string{"kill sentinel", "freeze sentinel", "corrupt sentinel.conf"}, k.name)
	})
	return append(common,
		kind{"kill one master", always, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.oneMasterUnit(ctx)
			return killed(places, crash), err
		}},
		kind{"freeze one master", always, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.oneMasterUnit(ctx)
			return frozenMasters(places, minorityWriteLimit+2*time.Second), err
		}},
		kind{"restart one master in order", sometimes, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.oneMasterUnit(ctx)
			return restarted(places), err
		}},
		kind{"corrupt nodes.conf of a master", sometimes, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.oneMasterUnit(ctx)
			return corrupted(places, filesOf(places, nodesconf.File), crash), err
		}},
		kind{"corrupt nodes.conf of replicas", sometimes, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.replicaUnits(ctx)
			return corrupted(places, filesOf(places, nodesconf.File), harmless), err
		}},
		kind{"bus of a machine blocked", sometimes, func(_ context.Context, r *run) (*fault, error) { return busBlocked(r.randomNode()), nil }})
}

// busBlocked blocks n's cluster bus, but not clients, replication or Consul (hazard R3).
func busBlocked(n *machine.Node) *fault {
	const ports = "tcp dport 16379-16380 drop;"
	hold := minorityWriteLimit + 2*time.Second
	claim := func(g group) history.Claim {
		c := partitioned(hold)(g)
		c.Fenced = history.Unclaimed // n's proxy still reaches every master; Isolated limits the writes to n's own
		return c
	}
	return &fault{target: n.Name, hold: hold, isolated: n.Name, claim: claim,
		start: func(ctx context.Context) error {
			return n.Nft(ctx, "table ip bus { chain in { type filter hook input priority 0; "+ports+" }; chain out { type filter hook output priority 0; "+ports+" }; }")
		},
		heal: func(ctx context.Context) error { return n.Nft(ctx, "delete table ip bus") }}
}

func (r *run) oneMasterUnit(ctx context.Context) ([]unitRef, error) {
	g := r.groups[r.random.IntN(len(r.groups))]
	n, err := r.master(ctx, g)
	if err != nil {
		return nil, err
	}
	return []unitRef{g.on(n)}, nil
}

func clusterSpec(f *machinetest.Fleet) string {
	return f.ClusterSpec(fmt.Sprintf("[group.cluster]\nnode_timeout = \"%s\"\n", nodeTimeout))
}

// shards returns the serving cluster's shards. No slot moves, so each keeps its hash tag.
func (r *run) shards(ctx context.Context) (all []group) {
	keys := machinetest.SlotKeys()
	for _, s := range r.WaitServing(ctx, r.t).Shards {
		g := group{name: fmt.Sprintf("shard-%d", s.Shard), shard: s.Shard, tag: keys[s.Slots[0].First], ports: map[string]int{s.Master.Node: s.Master.Addr.Port}}
		for _, replica := range s.Replicas {
			g.ports[replica.Node] = replica.Addr.Port
		}
		all = append(all, g)
	}
	return all
}
