package proxytest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// ClusterReplicas starts one replica for each of the masters, and waits until all servers know their roles.
func ClusterReplicas(t testing.TB, masters ...Server) (replicas []Server) {
	t.Helper()
	for range masters {
		bus := redistest.FreePort(t, Host)
		replica := Start(t, "cluster-enabled yes", fmt.Sprint("cluster-port ", bus))
		for _, other := range slices.Concat(masters, replicas) {
			other.Do("CLUSTER", "MEET", Host, replica.Addr.Port, bus)
		}
		replicas = append(replicas, replica)
	}
	all := slices.Concat(masters, replicas)
	for _, s := range all {
		s.Do("CONFIG", "SET", "cluster-node-timeout", 5000) // servers exchange their roles within half of this
	}
	for i, replica := range replicas {
		id := masters[i].Do("CLUSTER", "MYID")
		waittest.For(t, waittest.Limit, "the replica knows its master", func() bool {
			return replica.Client.Do(t.Context(), "CLUSTER", "REPLICATE", id).Err() == nil
		})
	}
	for _, s := range all {
		waittest.For(t, waittest.Limit, "all servers know the replicas", func() bool {
			nodes := fmt.Sprint(s.Do("CLUSTER", "NODES")) // gossip can name a replica without its master
			return strings.Count(nodes, "slave ") == len(replicas) && !strings.Contains(nodes, "slave - ") &&
				strings.Contains(fmt.Sprint(s.Do("CLUSTER", "INFO")), "cluster_state:ok") &&
				s.Info("master_link_status") != "down"
		})
	}
	return replicas
}

// UseEngine makes the test start servers of an engine that .ci/engines has fetched, such as valkey-9.1.0.
func UseEngine(t *testing.T, name string) {
	t.Helper()
	cache, _ := os.UserCacheDir()
	t.Setenv("PATH", filepath.Join(cache, "redfleet", "engines", name, "bin"))
}
