//go:build long

package fleettest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// upgradeFleet starts a group on the host's Redis, with a second engine installed on each node.
func upgradeFleet(t *testing.T, alongside string) (*Fleet, *interruptedRun) {
	t.Helper()
	if own := enginetest.Installed(t); own.Name != fleet.EngineRedis || fleet.DataFormat(own.Name, own.Version.String()) > 11 {
		t.Fatalf("this test begins with a Redis up to 7.2 in PATH, and there is %s", own)
	}
	f := newFleet(t)
	f.LeaseTTL = shortLeaseTTL
	f.Apply(fleet.SpecRecord{Spec: f.Spec(3, nil)})
	ir := newInterruptedRun(f, nil)
	ir.coordinator(1)
	for i := 1; i <= 3; i++ {
		f.PutEngine(i, alongside)
		ir.agent(i)
	}
	f.WaitServing(servingTimeout)
	return f, ir
}

// upgradePlan returns the spec with engine e and the plan that apply computes for it.
func upgradePlan(t *testing.T, f *Fleet, e fleet.EngineSpec) (fleet.Spec, specdiff.Plan) {
	t.Helper()
	state := f.state(t)
	next := f.Spec(3, func(g *fleet.GroupSpec) { *g = g.WithEngine(e) })
	p := specdiff.Compare(next, state, plan.DeployedSpecs(state))
	p.ValidateSettings(t.Context(), state, nil, nil)
	return next, p
}

func upgradeTo(t *testing.T, f *Fleet, e fleet.EngineSpec, soak time.Duration) string {
	t.Helper()
	next, p := upgradePlan(t, f, e)
	if len(p.Set) != 1 || !p.Set[0].Rolls {
		t.Fatalf("%s is no rollout: %v", e, p.Refused)
	}
	return applySpec(t, f, next, newRollout(soak, rolloutTimeout))
}

// waitUpgraded waits for the rollout to finish without halting.
func waitUpgraded(t *testing.T, ir *interruptedRun, id string) {
	t.Helper()
	ir.waitUntil(t, rolloutTimeout, "the rollout is done", func() bool {
		op := ir.f.state(t).Operations[id]
		if op.Halted || op.Refused {
			t.Fatalf("it has not ended well: %s%s", op.Waits, op.Outcome)
		}
		return op.Phase == fleet.OperationDone
	})
	ir.f.WaitServing(servingTimeout)
}

// checkVersions checks each instance's version and, unless starts is 0, how often it was started.
func checkVersions(t *testing.T, f *Fleet, version string, starts int) {
	t.Helper()
	for i := 1; i <= 3; i++ {
		for kind, port := range map[fleet.Kind]int{fleet.KindRedis: redisPort, fleet.KindSentinel: sentinelPort} {
			if info := cli(t, f, i, port, "INFO server"); !strings.Contains(info, version) {
				t.Errorf("the %s on n%d does not mention %s:\n%s", kind, i, version, info)
			}
			log, err := os.ReadFile(filepath.Join(instanceDir(f, i, kind), string(kind)+".log"))
			if n := strings.Count(string(log), "just started"); err != nil || starts > 0 && n != starts {
				t.Errorf("the %s on n%d was started %d times, want %d (%v)", kind, i, n, starts, err)
			}
		}
	}
}

func upgradeRefused(t *testing.T, f *Fleet, e fleet.EngineSpec, why string) {
	t.Helper()
	if _, p := upgradePlan(t, f, e); len(p.Refused) != 1 || !strings.Contains(p.Refused[0], why) {
		t.Errorf("%s is refused with %q, want %q", e, p.Refused, why)
	}
}

// TestChangeUpgradeLong checks that an upgrade under write load restarts each instance once, even
// if the daemons are killed at each step, and that a downgrade is then refused.
func TestChangeUpgradeLong(t *testing.T) {
	t.Parallel()
	f, ir := upgradeFleet(t, "redis-8.8.0")
	upgradeRefused(t, f, fleet.EngineSpec{Name: "redis", Version: "8.2"}, "on n1 redis 8.2 is not installed")
	done := application(t, f)
	ir.arm([]effect.Label{coordinator.LabelRequest, coordinator.LabelCommit, apply.LabelEngine, apply.LabelRemember, apply.LabelRestart,
		apply.LabelRedis, apply.LabelStart, apply.LabelSettings})
	waitUpgraded(t, ir, upgradeTo(t, f, fleet.EngineSpec{Name: "redis", Version: "8.8"}, time.Second))
	t.Log("change kind=upgrade", done())
	checkVersions(t, f, "redis_version:8.8.0", 2)
	ir.checkAllInterrupted(t)
	upgradeRefused(t, f, fleet.EngineSpec{Name: "redis"}, "runs redis 8.8.0, whose data")
}

// TestChangeEngineLong checks that a Valkey canary can be rolled back despite files that Redis
// cannot read, and that the group can then move to Valkey.
func TestChangeEngineLong(t *testing.T) {
	t.Parallel()
	f, ir := upgradeFleet(t, "valkey-9.1.0")
	valkey := fleet.EngineSpec{Name: "valkey", Version: "9.1"}
	for i := 1; i <= 3; i++ {
		cli(t, f, i, redisPort, "ACL SETUSER app on nopass ~app:* +get")
		cli(t, f, i, redisPort, "CONFIG REWRITE")
	}
	before, done := invocations(t, f, 3), application(t, f)
	id := upgradeTo(t, f, valkey, time.Hour)
	ir.waitUntil(t, rolloutTimeout, "the canary soaks", func() bool {
		return f.state(t).Operations[id].Canary.Node != ""
	})
	canary := nodeNumber(t, f.state(t).Operations[id].Canary.Node)
	cli(t, f, canary, redisPort, "SAVE")
	ir.arm([]effect.Label{apply.LabelAside})
	waitUpgraded(t, ir, upgradeTo(t, f, fleet.EngineSpec{Name: "redis"}, time.Second))
	checkVersions(t, f, "redis_version:"+enginetest.Installed(t).Version.String(), 0)
	if _, err := os.Stat(filepath.Join(instanceDir(f, canary, fleet.KindRedis), "dump.rdb.removed-1")); err != nil {
		t.Errorf("Valkey's snapshot is not kept: %v", err)
	}
	if n := countRestarted(before, invocations(t, f, 3)); n != 1 {
		t.Errorf("%d processes were touched until it was taken back, want 1", n)
	}
	waitUpgraded(t, ir, upgradeTo(t, f, valkey, time.Second))
	t.Log("change kind=engine", done())
	checkVersions(t, f, "valkey_version:9.1.0", 0)
	for i := 1; i <= 3; i++ {
		if users := cli(t, f, i, redisPort, "ACL LIST"); !strings.Contains(users, "~app:*") {
			t.Errorf("n%d has lost its user: %s", i, users)
		}
	}
}

// TestChangeUpgradeOvertakenLong checks that an upgrade completes if the old master crashes just
// before the point of no return and cannot read the new master's data.
func TestChangeUpgradeOvertakenLong(t *testing.T) {
	t.Parallel()
	f, ir := upgradeFleet(t, "redis-8.8.0")
	master := f.master(t)
	cli(t, f, master, redisPort, "SET kept yes")
	id := upgradeTo(t, f, fleet.EngineSpec{Name: "redis", Version: "8.8"}, 3*time.Second)
	ir.waitUntil(t, rolloutTimeout, "the point of no return is named", func() bool {
		return strings.Contains(f.state(t).Operations[id].Waits, "the point of no return is next")
	})
	kill(t, f, master, fleet.KindRedis)
	waitUpgraded(t, ir, id)
	checkVersions(t, f, "redis_version:8.8.0", 0)
	if got := cli(t, f, master, redisPort, "GET kept"); !strings.Contains(got, "yes") {
		t.Errorf("the old master has %q", got)
	}
}

// TestChangeUpgradePausedAndOvertakenLong promotes the canary of a paused upgrade. The other
// servers cannot read its data, so they must stop requesting it and restart with its engine.
func TestChangeUpgradePausedAndOvertakenLong(t *testing.T) {
	t.Parallel()
	f, ir := upgradeFleet(t, "redis-8.8.0")
	master := f.master(t)
	cli(t, f, master, redisPort, "SET kept yes")
	id := upgradeTo(t, f, fleet.EngineSpec{Name: "redis", Version: "8.8"}, time.Hour)
	ir.waitUntil(t, rolloutTimeout, "the canary soaks", func() bool { return f.state(t).Operations[id].Phase == fleet.OperationSoak })
	op := f.state(t).Operations[id]
	op.Paused = "test"
	putRecord(t, f, f.Keys.Operation(id), op)
	canary := nodeNumber(t, op.Canary.Node)
	cli(t, f, canary, redisPort, "CONFIG SET replica-priority 1")
	ir.waitUntil(t, rolloutTimeout, "a sentinel prefers the canary", func() bool {
		return strings.Contains(cli(t, f, 1, sentinelPort, "SENTINEL REPLICAS main"), "slave-priority\n1\n")
	})
	cli(t, f, 1, sentinelPort, "SENTINEL FAILOVER main")
	ir.waitUntil(t, rolloutTimeout, "the canary is the master", func() bool { return strings.HasPrefix(cli(t, f, canary, redisPort, "ROLE"), "OK\nmaster") })
	forceFullSync(t, f, 6-master-canary, canary)
	f.WaitFor(time.Minute, "all servers are in sync with the canary", func(a fleet.Assessment) bool {
		runs, _ := f.state(t).RunningEngine(fmt.Sprint("n", 6-master-canary), "main")
		return a.Master != nil && a.Master.Node == op.Canary.Node && runs.Version == "8.8.0" &&
			!slices.ContainsFunc(a.Replicas, func(r fleet.ReplicaStatus) bool { return r.Link != "up" })
	})
	if got := cli(t, f, 6-master-canary, redisPort, "GET kept"); !strings.Contains(got, "yes") {
		t.Errorf("the replica has %q", got)
	}
	op = f.state(t).Operations[id]
	op.Paused, op.Rollout.Soak = "", fleet.Duration(time.Second)
	putRecord(t, f, f.Keys.Operation(id), op)
	waitUpgraded(t, ir, id)
	checkVersions(t, f, "redis_version:8.8.0", 0)
}
