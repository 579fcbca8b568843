//go:build integration || long

package fleettest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// bringUpForColdStart returns a cluster with promote_after, and the servers of its first shard with their data on disk.
func bringUpForColdStart(t *testing.T) (f *Fleet, master, replica *health.Instance, kept func()) {
	t.Helper()
	f = bringUpCluster(t, 6, func(g *fleet.GroupSpec) {
		g.Cluster.NodeTimeout, g.PromoteAfter = fleet.Duration(4*time.Second), fleet.Duration(10*time.Second)
	})
	kept = fillCluster(t, f, 100)
	shard := f.Cluster().Shards[0]
	master, replica = shard.Master, shard.Servers[0]
	if replica == master {
		replica = shard.Servers[1]
	}
	waitRecorded(t, clusterInstanceDir(f, replica))
	waitPersisted(t, f, instanceNode(replica))
	return f, master, replica, kept
}

// TestPromoteAfter checks that a restarted replica replaces a master that failed together with it, and that the master's
// files are kept when it returns.
func TestPromoteAfter(t *testing.T) {
	t.Parallel()
	f, master, replica, kept := bringUpForColdStart(t)
	f.WaitFor(servingTimeout, "no report shows the replica behind", func(fleet.Assessment) bool { return len(witnesses(f, replica)) == 0 })
	stopAgent(t, f, instanceNode(master))
	stopAgent(t, f, instanceNode(replica))
	killClusterInstance(t, f, master)
	killClusterInstance(t, f, replica)
	f.StartAgent(instanceNode(replica), nil)
	waitEvent(t, f, 2*failoverTimeout, "this discards any writes that only "+master.Node+" has")
	f.WaitFor(failoverTimeout, "every slot is served", func(a fleet.Assessment) bool {
		return a.State == fleet.GroupDegraded && a.Shards[0].Master != nil && a.Shards[0].Master.Node == replica.Node
	})
	kept()
	f.StartAgent(instanceNode(master), nil)
	f.WaitFor(failoverTimeout, "healthy", clusterHealthy)
	waitEvent(t, f, servingTimeout, clusterInstanceDir(f, master)+"/kept/")
}

// TestPromoteAfterWaitsForAMasterThatOutlivedItsReplica leaves the evidence to the other shards, whose agents then restart.
func TestPromoteAfterWaitsForAMasterThatOutlivedItsReplica(t *testing.T) {
	t.Parallel()
	f, master, replica, _ := bringUpForColdStart(t)
	stopAgent(t, f, instanceNode(master))
	stopAgent(t, f, instanceNode(replica))
	killClusterInstance(t, f, replica)
	var peers []*health.Instance
	waittest.For(t, 2*failoverTimeout, "the other shards have seen the replica fail", func() bool {
		peers = slices.DeleteFunc(witnesses(f, replica), func(i *health.Instance) bool { return i.ID == master.ID })
		return len(peers) == 4
	})
	kept := fillWithoutReplicas(t, f)
	waitPersisted(t, f, instanceNode(master))
	killClusterInstance(t, f, master)
	for _, peer := range peers {
		stopAgent(t, f, instanceNode(peer))
		f.StartAgent(instanceNode(peer), nil)
	}
	f.StartAgent(instanceNode(replica), nil)
	f.WaitFor(2*failoverTimeout, "promote_after has passed, and status explains the wait", func(a fleet.Assessment) bool {
		overdue := slices.ContainsFunc(f.Cluster().Servers, func(i *health.Instance) bool {
			return i.Report != nil && i.Report.Wait != nil && i.Report.Wait.Waited.Std() >= 15*time.Second
		})
		return overdue && containsAll(a.Reason, "kept running while the replica on "+replica.Node, "is not promoted")
	})
	f.StartAgent(instanceNode(master), nil)
	f.WaitFor(2*failoverTimeout, "healthy", clusterHealthy)
	kept()
}

// witnesses returns the servers whose reports show that the replica has fallen behind.
func witnesses(f *Fleet, replica *health.Instance) []*health.Instance {
	return slices.DeleteFunc(f.Cluster().Servers, func(i *health.Instance) bool {
		return i.Report == nil || !slices.Contains(i.Report.FellBehind, replica.ID)
	})
}

// fillWithoutReplicas writes a key to the first shard. kept checks that it still exists.
func fillWithoutReplicas(t *testing.T, f *Fleet) (kept func()) {
	t.Helper()
	const key = "{b}late"
	if err := clusterClient(t, f).Set(t.Context(), key, "only on the master", 0).Err(); err != nil {
		t.Fatal(err)
	}
	return func() {
		t.Helper()
		if got, err := clusterClient(t, f).Get(t.Context(), key).Result(); !strings.HasPrefix(got, "only") {
			t.Errorf("the last write is %q: %v", got, err)
		}
	}
}
