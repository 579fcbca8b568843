//go:build e2e

package chaos

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/machine"
	"github.com/redfleet/redfleet/e2e/machinetest"
	"github.com/redfleet/redfleet/internal/nodesconf"
)

const (
	// nodeTimeout is the cluster's: the faults are held for as long as they are for Sentinel.
	nodeTimeout = downAfter
	// minorityEnds is when a master that is cut off stops taking writes: the node timeout after a ping, which it
	// sends to each peer at least each half of that. Its timer, which turns each 100 ms, has to see both.
	minorityEnds = nodeTimeout*3/2 + 200*time.Millisecond + countsLate
	// deafEnds is that for one that still hears its peers. Each pings it once more, up to half a node timeout and a turn
	// after the cut, and tells when it has heard of the others. The master takes that for an answer of theirs, and so
	// puts its own ping off (clusterProcessGossipSection; TestCutOffInACluster in e2e/redismodel).
	deafEnds = minorityEnds + nodeTimeout/2 + 100*time.Millisecond
)

// clustered tells whether TOPOLOGY asks for a cluster.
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

// clusterKinds are those of the groups that need no sentinel, and some more. What those do to the master of each
// group they do to all masters of the cluster at once, so that none is left to vote.
func clusterKinds() []kind {
	common := slices.DeleteFunc(kinds(), func(k kind) bool {
		return slices.Contains([]string{"kill sentinel", "freeze sentinel", "corrupt sentinel.conf"}, k.name)
	})
	return append(common,
		kind{"kill one master", always, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.oneMasterPlace(ctx)
			return killed(places, crash), err
		}},
		kind{"freeze one master", always, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.oneMasterPlace(ctx)
			return frozen(places, minorityEnds+2*time.Second, stalled), err
		}},
		kind{"restart one master in order", sometimes, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.oneMasterPlace(ctx)
			return restarted(places), err
		}},
		kind{"corrupt nodes.conf of a master", sometimes, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.oneMasterPlace(ctx)
			return corrupted(places, filesOf(places, nodesconf.File), crash), err
		}},
		kind{"corrupt nodes.conf of replicas", sometimes, func(ctx context.Context, r *run) (*fault, error) {
			places, err := r.replicaPlaces(ctx)
			return corrupted(places, filesOf(places, nodesconf.File), harmless), err
		}},
		kind{"bus of a machine blocked", sometimes, func(_ context.Context, r *run) (*fault, error) { return busBlocked(r.aNode()), nil }})
}

// busBlocked: clients, replication and Consul get through, and the cluster bus does not (hazard R3).
func busBlocked(n *machine.Node) *fault {
	const ports = "tcp dport 16379-16380 drop;"
	hold := minorityEnds + 2*time.Second
	return &fault{target: n.Name, hold: hold, isolated: n.Name, claim: parted(hold),
		start: func(ctx context.Context) error {
			return n.Nft(ctx, "table ip bus { chain in { type filter hook input priority 0; "+ports+" }; chain out { type filter hook output priority 0; "+ports+" }; }")
		},
		heal: func(ctx context.Context) error { return n.Nft(ctx, "delete table ip bus") }}
}

func (r *run) oneMasterPlace(ctx context.Context) ([]place, error) {
	g := r.groups[r.random.IntN(len(r.groups))]
	n, err := r.master(ctx, g)
	if err != nil {
		return nil, err
	}
	return []place{g.on(n)}, nil
}

func clusterSpec(f *machinetest.Fleet) string {
	return f.ClusterSpec(fmt.Sprintf("[group.cluster]\nnode_timeout = \"%s\"\n", nodeTimeout))
}

// shards are those of the cluster that serves. No slot moves, so each keeps its tag.
func (r *run) shards(ctx context.Context) (all []group) {
	keys := machinetest.SlotKeys()
	for _, s := range r.WaitServing(ctx, r.t).Shards {
		g := group{name: fmt.Sprintf("shard-%d", s.Shard), shard: s.Shard, tag: keys[s.Slots[0].First], seats: map[string]int{s.Master.Node: s.Master.Addr.Port}}
		for _, replica := range s.Replicas {
			g.seats[replica.Node] = replica.Addr.Port
		}
		all = append(all, g)
	}
	return all
}
