//go:build integration || long

package fleettest

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// seatNode returns the number of the instance's node.
func seatNode(i *health.Instance) int {
	n, _ := strconv.Atoi(strings.TrimPrefix(i.Node, "n"))
	return n
}

func seatDir(f *Fleet, i *health.Instance) string {
	return apply.Dir(f.AgentConfig(seatNode(i)).DataDir, i.Report.ID)
}

// killSeat sends SIGKILL to a cluster instance.
func killSeat(t *testing.T, f *Fleet, i *health.Instance) {
	t.Helper()
	killInstance(t, f, seatNode(i), i.Report.ID)
}

// wholeCluster reports whether all checks pass, ignoring master placement.
func wholeCluster(a fleet.Assessment) bool {
	return a.State != fleet.GroupDown && !slices.ContainsFunc(a.Checks, func(c fleet.Check) bool { return !c.OK && c.Name != cluster.CheckMasters })
}

// TestClusterComesBack kills a master with intact files, one with a corrupt nodes.conf, and one
// without its directory.
//
//suite:engines
func TestClusterComesBack(t *testing.T) {
	t.Parallel()
	f := bringCluster(t, 6, slowDetection)
	kept := fillCluster(t, f, 1000)
	for n, harm := range []func(dir string) error{
		func(string) error { return nil },
		func(dir string) error {
			return os.WriteFile(filepath.Join(dir, nodesconf.File), []byte("no\x00nsense"), 0o600)
		},
		os.RemoveAll,
	} {
		old := f.Cluster().Shards[n].Master
		Must(t, harm(seatDir(f, old)))
		began := time.Now()
		killSeat(t, f, old)
		f.WaitFor(failoverIn, "another master", func(a fleet.Assessment) bool { return a.Shards[n].Master != nil && a.Shards[n].Master.Addr != old.Addr })
		t.Logf("shard %d has another master after %s", n+1, time.Since(began))
		f.WaitFor(failoverIn, "whole", func(a fleet.Assessment) bool { return wholeCluster(a) && a.Shards[n].Replicas[0].Addr == old.Addr })
		kept()
	}
}
