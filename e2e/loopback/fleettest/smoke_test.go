package fleettest

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestBootOfAStaleMaster checks that a master that was replaced while offline starts as a replica.
func TestBootOfAStaleMaster(t *testing.T) {
	t.Parallel()
	f, master := poweredOffFleet(t, 2*time.Second) // too short for the young-sentinels rule
	for _, i := range others(master) {
		withoutFailover(t, f, i)
		startUnit(t, f, i, sentinelID)
		start, err := fenceOn(t, f, i, 10*time.Second)
		wantStart(t, start, err, addrOf(f, master), start.Rule)
		startUnit(t, f, i, redisID)
	}
	for _, i := range others(master) {
		waittest.For(t, servingTimeout, "the others are there, and their sentinels could promote one", func() bool {
			view, err := f.Sentinel(i).Observe(t.Context(), "main", false)
			return err == nil && f.Redis(i).Ping(t.Context()) == nil &&
				slices.ContainsFunc(view.Report.Replicas, func(r fleet.SeenInstance) bool { return r.Promotable })
		})
	}
	waitFenceHolds(t, f, master, "await-failover")
	withFailover(t, f, others(master)...)
	start, err := fenceOn(t, f, master, failoverTimeout)
	now := newMaster(t, f, master, start.Follow)
	wantStart(t, start, err, addrOf(f, now), "follow")
	startUnit(t, f, master, redisID)
	for i := 1; i <= 3; i++ {
		if i != now {
			waitReplicated(t, f, now, i)
		}
	}
}

//suite:engines
func TestClusterBringUp(t *testing.T) {
	t.Parallel()
	for _, n := range []int{6, 3} {
		t.Run(fmt.Sprintf("%d nodes", n), func(t *testing.T) {
			t.Parallel()
			f := bringUpCluster(t, n, slowDetection)
			a := f.WaitFor(servingTimeout, "verified", assess.Verified)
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

func TestMain(m *testing.M) {
	if path := os.Getenv(killPlanVariable); path != "" {
		if err := runKillPlan(path); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}
