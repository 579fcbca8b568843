//go:build e2e

package kubernetes

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/harness/kube"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestClusterResharded(t *testing.T) {
	g := newGroup(t)
	g.setShards(3)
	w := g.startWriter(workload{sharded: true})
	g.setShards(4)
	g.setShards(3)
	w.finish("reshard", 0)
}

// valkey-io/valkey-operator#275
func TestClusterPodsDeleted(t *testing.T) {
	g := newGroup(t)
	g.setShards(3)
	w := g.startWriter(workload{mayFail: true, sharded: true})
	g.delete("pods --all")
	g.awaitShards(3)
	w.finish("cluster-all-deleted", 0)
}

func TestClusterMasterPodReturnsLast(t *testing.T) {
	g := newGroup(t)
	g.setShards(3)
	w := g.startWriter(workload{mayFail: true, sharded: true})
	g.deletePodsAndDelay(otherNode(g.clientNode))
	g.awaitShards(3)
	w.finish("cluster-master-returns-last", 0)
}

// OT-CONTAINER-KIT/redis-operator#1677
func TestBothCopiesOfAShardDrained(t *testing.T) {
	g := newGroup(t)
	g.setShards(3)
	w := g.startWriter(workload{sharded: true})
	copies := g.copiesOf(1)
	g.drainBoth(copies[0], copies[1])
	g.awaitShards(3)
	w.finish("shard-drained", 0)
}

func (g *group) setShards(shards int) {
	g.t.Helper()
	errtest.Must(g.t, g.apply(fmt.Sprintf("%s, topology: cluster, shards: %d", redis8, shards)))
	g.awaitShards(shards)
}

// awaitShards waits until each shard has a replica and slots, and every node has a master.
func (g *group) awaitShards(shards int) {
	g.t.Helper()
	g.awaitSettled(2 * shards)
	g.await(func() error {
		masters, err := g.masters()
		if err != nil || len(masters) != shards {
			return errors.Join(err, fmt.Errorf("the masters are %v", masters))
		}
		nodes := map[string][]string{}
		for _, master := range masters {
			node := g.nodeOf(master)
			nodes[node] = append(nodes[node], master)
		}
		if len(nodes) != len(kube.Nodes()) {
			return fmt.Errorf("the masters are not spread: %v", nodes)
		}
		info, err := g.connect(g.options(masters[0])).ClusterInfo(g.t.Context()).Result()
		healthy := strings.Contains(info, "cluster_state:ok") && infoField(info, "cluster_size") == fmt.Sprint(shards)
		if err == nil && !healthy {
			return fmt.Errorf("want %d shards with slots:\n%s", shards, info)
		}
		return err
	})
}
