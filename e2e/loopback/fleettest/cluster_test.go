package fleettest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/health"
	"github.com/redfleet/redfleet/internal/nodesconf"
	"github.com/redfleet/redfleet/internal/topology/cluster"
)

// bringCluster starts a coordinator and n agents, and waits until their cluster serves.
func bringCluster(t *testing.T, n int, edit func(*fleet.GroupSpec)) *Fleet {
	t.Helper()
	_, addr := StandIn(t)
	f := New(t, &nets, addr)
	f.Apply(fleet.SpecRecord{Spec: f.ClusterSpec(n, edit)})
	f.StartCoordinator(1, nil)
	for i := range n {
		f.StartAgent(i+1, nil)
	}
	f.WaitServing(servingIn)
	return f
}

// clusterClient returns a go-redis cluster client with default options.
func clusterClient(t *testing.T, f *Fleet) *goredis.ClusterClient {
	t.Helper()
	o := &goredis.ClusterOptions{Password: f.Password()}
	for _, i := range f.Cluster().Servers {
		o.Addrs = append(o.Addrs, i.Addr.String())
	}
	c := goredis.NewClusterClient(o)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// fillCluster writes n keys and waits for their replication. kept checks that they all still exist.
func fillCluster(t *testing.T, f *Fleet, n int) (kept func()) {
	t.Helper()
	c := clusterClient(t, f)
	_, err := c.Pipelined(t.Context(), func(p goredis.Pipeliner) error {
		for i := range n {
			p.Set(t.Context(), "kept-"+strconv.Itoa(i), i, 0)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range f.Cluster().Shards {
		if err := f.At(s.Master.Addr).Nudge(t.Context(), len(s.Servers)-1, 5*time.Second); err != nil {
			t.Fatal(err)
		}
	}
	return func() {
		t.Helper()
		replies, err := clusterClient(t, f).Pipelined(t.Context(), func(p goredis.Pipeliner) error {
			for i := range n {
				p.Get(t.Context(), "kept-"+strconv.Itoa(i))
			}
			return nil
		})
		for i, r := range replies {
			if got := r.(*goredis.StringCmd).Val(); got != strconv.Itoa(i) {
				t.Fatalf("kept-%d is %q: %v, %v", i, got, r.Err(), err)
			}
		}
	}
}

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
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if err := f.Units(seatNode(i)).Kill(ctx, i.Report.ID); err != nil {
		t.Fatal(err)
	}
}

// wholeCluster reports whether all checks pass, ignoring master placement.
func wholeCluster(a fleet.Assessment) bool {
	return a.State != fleet.GroupDown && !slices.ContainsFunc(a.Checks, func(c fleet.Check) bool { return !c.OK && c.Name != cluster.CheckMasters })
}

//suite:engines
func TestClusterBringUp(t *testing.T) {
	t.Parallel()
	for _, n := range []int{6, 3} {
		t.Run(fmt.Sprintf("%d nodes", n), func(t *testing.T) {
			t.Parallel()
			f := bringCluster(t, n, nil)
			a := f.WaitFor(servingIn, "verified", assess.Verified)
			if len(a.Shards) != 3 || len(a.Indispensable) > 0 {
				t.Errorf("shards %+v; it would not survive %v", a.Shards, a.Indispensable)
			}
			for _, s := range a.Shards {
				if len(s.Replicas) != 1 || s.Replicas[0].Node == s.Master.Node || s.Slots.Count() < 5461 {
					t.Errorf("shard %+v", s)
				}
			}
			fillCluster(t, f, 1000)()
			checkReportSizes(t, f)
		})
	}
}

// TestClusterComesBack kills a master with intact files, one with a corrupt nodes.conf, and one
// without its directory.
//
//suite:engines
func TestClusterComesBack(t *testing.T) {
	t.Parallel()
	f := bringCluster(t, 6, nil)
	kept := fillCluster(t, f, 1000)
	for n, harm := range []func(dir string) error{
		func(string) error { return nil },
		func(dir string) error {
			return os.WriteFile(filepath.Join(dir, nodesconf.File), []byte("no\x00nsense"), 0o600)
		},
		os.RemoveAll,
	} {
		old := f.Cluster().Shards[n].Master
		if err := harm(seatDir(f, old)); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		killSeat(t, f, old)
		f.WaitFor(failoverIn, "another master", func(a fleet.Assessment) bool { return a.Shards[n].Master != nil && a.Shards[n].Master.Addr != old.Addr })
		t.Logf("shard %d has another master after %s", n+1, time.Since(began))
		f.WaitFor(failoverIn, "whole", func(a fleet.Assessment) bool { return wholeCluster(a) && a.Shards[n].Replicas[0].Addr == old.Addr })
		kept()
	}
}
