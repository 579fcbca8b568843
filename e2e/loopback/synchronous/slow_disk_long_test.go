//go:build long

package synchronous

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// longerThanTheRule is enough time for the agents to find a slow disk.
const longerThanTheRule = 30 * time.Second

// TestFailoverLeavesASlowDiskLong moves a master whose fsyncs take 2 s, while a direct client keeps it syncing.
func TestFailoverLeavesASlowDiskLong(t *testing.T) {
	t.Parallel()
	for _, level := range []fleet.Durability{fleet.Synchronous, fleet.Acknowledged} {
		t.Run(string(level), func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 3)
			r.spec["durability"] = `"` + string(level) + `"`
			if level == fleet.Synchronous {
				r.spec["on_slow_disk"] = `"stay"`
			} else {
				r.spec["sentinel"] = `{ down_after = "30s" }`
			}
			r.create()
			master, replicas := r.roles()
			r.fault("slow-disk", func() {
				defer redistest.SlowDisk(t, r.pid(master), 2*time.Second)()
				direct := writetest.Start(t, "direct", time.Millisecond, writetest.Set(r.direct(master, fleet.DefaultPort)))
				defer direct.Stop()
				direct.WaitMoreWithin(t, waitLimit, 3)
				r.Run("failover", "main", "--yes")
				r.waitMaster(replicas...)
			})
		})
	}
}

func TestMasterLeavesASlowDiskOnceLong(t *testing.T) {
	t.Parallel()
	r := newDefaultRig(t)
	master, replicas := r.roles()
	r.fault("slow-disk", func() {
		defer redistest.SlowDisk(t, r.pid(master), 2*time.Second)()
		r.waitMaster(replicas...)
		r.waitStatus("automatic switchover away from the slow disk of " + node(master))
	})
	if !strings.Contains(r.Run("events"), "because its disk is slow") {
		t.Error("no event explains the switchover")
	}
	master, _ = r.roles()
	r.keepsRoles(func() {
		r.fault("second-slow-disk", func() {
			defer redistest.SlowDisk(t, r.pid(master), 700*time.Millisecond)()
			r.waitStatus("each fsync of the master on " + node(master))
			r.load.waitProgress()
			r.load.waitProgress()
		})
	})
	waittest.For(t, 2*waitLimit, "the latency monitor is off again", func() bool {
		return r.direct(master, fleet.DefaultPort).ConfigGet(t.Context(), insync.LatencyMonitor).Val()[insync.LatencyMonitor] == "0"
	})
}

func TestMasterStaysWithoutAFasterDiskLong(t *testing.T) {
	t.Parallel()
	r := newDefaultRig(t)
	master, replicas := r.roles()
	server := r.direct(master, fleet.DefaultPort)
	r.keepsRoles(func() {
		r.fault("slow-scripts", func() {
			const script = `local from = redis.call("TIME")[1]
				while redis.call("TIME")[1] - from < 2 do end
				return redis.call("INCR", "n")`
			scripts := writetest.Start(t, "script", 100*time.Millisecond, func(ctx context.Context, _ *writetest.Write) error {
				return server.Eval(ctx, script, nil).Err()
			})
			time.Sleep(longerThanTheRule)
			scripts.Stop()
		})
		r.fault("all-disks-slow", func() {
			for _, i := range append(replicas, master) {
				defer redistest.SlowDisk(t, r.pid(i), 600*time.Millisecond)()
			}
			time.Sleep(longerThanTheRule)
		})
		r.fault("rewrite", func() {
			perKey := (longerThanTheRule + 10*time.Second).Microseconds() / server.DBSize(t.Context()).Val()
			errtest.Must(t, server.Do(t.Context(), "CONFIG", "SET", "rdb-key-save-delay", perKey).Err())
			errtest.Must(t, server.BgRewriteAOF(t.Context()).Err())
			defer server.ConfigSet(t.Context(), "rdb-key-save-delay", "0")
			defer redistest.SlowDisk(t, r.pid(master), 600*time.Millisecond)()
			time.Sleep(longerThanTheRule)
		})
	})
}

// TestReplacedMasterLeavesItsScriptLong runs a script that has written and never ends.
//
//suite:ci
func TestReplacedMasterLeavesItsScriptLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.spec["sentinel"] = `{ down_after = "30s", lost_after = "8s" }`
	r.create()
	master, replicas := r.roles()
	r.fault("endless-script", func() {
		client := r.client()
		go client.Eval(t.Context(), `redis.call("SET", "partial", 1) while true do end`, nil)
		r.waitMaster(replicas...)
		r.waitInSync(append(replicas, master)...)
	})
	if n, err := r.direct(master, fleet.DefaultPort).Exists(t.Context(), "partial").Result(); n != 0 || err != nil {
		t.Errorf("the script's write has survived (%v)", err)
	}
}

func (r *rig) waitStatus(warning string) {
	r.t.Helper()
	r.WaitFor(waitLimit, "status shows: "+warning, func(a fleet.Assessment) bool {
		return slices.ContainsFunc(a.Warnings, func(w string) bool { return strings.Contains(w, warning) })
	})
}
