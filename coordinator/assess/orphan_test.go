package assess_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestWhatAnOrphanDoes checks that a group missing from the spec is shown as its agents report it.
func TestWhatAnOrphanDoes(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 5)
	state.Spec = nil
	at.Redis(state, "n2").Redis.Link = "down"
	at.Redis(state, "n3").State = fleet.Held
	at.Redis(state, "n4").Redis = nil
	at.SentinelOn(state, "n2").State = fleet.Held
	// A sentinel is never the master, whatever its report contains.
	at.SentinelOn(state, "n1").Redis = &fleet.RedisReport{Role: fleet.RoleMaster}
	slices.Reverse(state.Reports["n1"].Report.Instances)
	a := assess.Fleet(state)[0]
	replicas := []fleet.ReplicaStatus{
		{Node: "n2", Addr: at.Server("n2"), Link: "down"}, {Node: "n3", Addr: at.Server("n3"), Link: "down"},
		{Node: "n4", Addr: at.Server("n4"), Link: "down"}, {Node: "n5", Addr: at.Server("n5"), Link: "up"},
	}
	if d := cmp.Diff(replicas, a.Replicas); d != "" {
		t.Error(d)
	}
	if len(a.Sentinels) != 5 || !a.Sentinels[0].OK || a.Sentinels[1].OK {
		t.Errorf("the sentinels are %+v", a.Sentinels)
	}
	if a.Master == nil || a.Master.Addr != at.Server("n1") || a.Topology != fleet.Sentinel || a.CredentialsVersion != 1 {
		t.Errorf("master %v, topology %s, credentials %d", a.Master, a.Topology, a.CredentialsVersion)
	}
}

func TestOrphanReasons(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		nodes int
		want  string
	}{
		{"no agent", 0, "the spec does not include group main, but its record is still in Consul, and no agent reports it; " +
			"nothing was changed on the nodes. Apply a spec that matches the running group, or run redfleet group remove main."},
		{"one agent", 1, "the spec does not include group main, but its record is still in Consul, and 1 agent reports it (n1); " +
			"nothing was changed on the nodes. Apply a spec that matches the running group, or run redfleet group remove main."},
		{"two agents", 2, "the spec does not include group main, but its record is still in Consul, and 2 agents report it (n1 and n2); " +
			"nothing was changed on the nodes. Apply a spec that matches the running group, or run redfleet group remove main."},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			state := at.Healthy(fleet.Replication, c.nodes)
			state.Spec.Spec.Groups = nil
			a := assess.Fleet(state)[0]
			if a.Reason != c.want || a.Topology != fleet.Replication {
				t.Errorf("topology %s: %s", a.Topology, a.Reason)
			}
		})
	}
}

// TestAGroupThatIsTakenDown checks that a removal is shown until its operation completes.
func TestAGroupThatIsTakenDown(t *testing.T) {
	t.Parallel()
	const removed, unnamed = "the group is being removed, and its data is kept; ", "the spec does not include group main"
	for _, c := range []struct {
		name    string
		op      fleet.Operation
		message string
	}{
		{"it is removed", fleet.Operation{Kind: fleet.OperationRemove, Groups: []string{at.Group}, Phase: fleet.OperationRunning}, removed + "the removal is in progress."},
		{"it never served, and the spec leaves it out", fleet.Operation{Kind: fleet.OperationRemake, Groups: []string{at.Group}, Phase: fleet.OperationRunning}, removed + "the removal is in progress."},
		{"it waits", fleet.Operation{Kind: fleet.OperationRemove, Groups: []string{at.Group}, Phase: fleet.OperationRunning, Waits: "waits for n3"}, removed + "waits for n3."},
		{"it was removed", fleet.Operation{Kind: fleet.OperationRemove, Groups: []string{at.Group}, Phase: fleet.OperationDone}, unnamed},
		{"another one is removed", fleet.Operation{Kind: fleet.OperationRemove, Groups: []string{"other"}, Phase: fleet.OperationRunning}, unnamed},
		{"its node leaves", fleet.Operation{Kind: fleet.OperationReplace, Groups: []string{at.Group}, Phase: fleet.OperationLeaving}, unnamed},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			state := at.Healthy(fleet.Sentinel, 3)
			state.Spec.Spec.Groups, state.Operations = nil, map[string]fleet.Operation{"r1": c.op}
			if a := assess.Fleet(state)[0]; !strings.HasPrefix(a.Reason, c.message) {
				t.Errorf("the reason is %q, want %q", a.Reason, c.message)
			}
		})
	}
}

// TestAGroupThatIsJustGone checks that agents have 3 s to stop reporting a removed group.
func TestAGroupThatIsJustGone(t *testing.T) {
	t.Parallel()
	for _, kind := range []fleet.OperationKind{fleet.OperationRemove, fleet.OperationRemake} {
		for ago, want := range map[time.Duration]int{3*time.Second - 1: 0, 3 * time.Second: 1} {
			state := at.Healthy(fleet.Sentinel, 3)
			state.Spec.Spec.Groups = nil
			clear(state.Groups)
			state.Operations["r1"] = fleet.Operation{Kind: kind, Groups: []string{at.Group}, Phase: fleet.OperationDone, Since: state.Now.Add(-ago)}
			if got := assess.Fleet(state); len(got) != want {
				t.Errorf("%s, %s ago: %v", kind, ago, got)
			}
		}
	}
}

// TestFilesOfNoGroup checks that files left by a removed group are not listed as a group unless a
// server uses them.
func TestFilesOfNoGroup(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		i        fleet.InstanceReport
		reported bool
	}{
		{"files", fleet.InstanceReport{State: fleet.Held}, false},
		{"files of a group", fleet.InstanceReport{State: fleet.Held, GroupID: "x"}, true},
		{"it runs", fleet.InstanceReport{State: fleet.Running}, true},
		{"systemd starts it", fleet.InstanceReport{State: fleet.Held, Unit: fleet.UnitStatus{State: fleet.UnitActivating}}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.i.Group, c.i.Kind = "former", fleet.KindRedis
			state := at.Healthy(fleet.Sentinel, 3)
			at.Edit(state, "n2", func(r *fleet.ReportRecord) { r.Report.Instances = append(r.Report.Instances, c.i) })
			goal := state.Goals["n2"] // add an instance of another, removed group
			goal.Instances = append(slices.Clone(goal.Instances), fleet.InstanceGoal{ID: "redis-removed-6400", Removed: true})
			state.Goals["n2"] = goal
			if all := assess.Fleet(state); (len(all) == 2) != c.reported {
				t.Errorf("%d groups are reported", len(all))
			}
		})
	}
}

func TestAnOrphanIsNotDownWhileAReplicaReachesItsMaster(t *testing.T) {
	t.Parallel()
	for link, want := range map[string]fleet.GroupState{"up": fleet.GroupDegraded, "down": fleet.GroupDown} {
		state := at.Healthy(fleet.Sentinel, 3)
		state.Spec = nil
		delete(state.Reports, "n1")
		delete(state.Reports, "n3")
		at.Redis(state, "n2").Redis.Link = link
		if a := assess.Fleet(state)[0]; a.State != want {
			t.Errorf("with the link %s, the group is %s", link, a.State)
		}
	}
}
