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
	w := at.Healthy(fleet.Sentinel, 5)
	w.Spec = nil
	at.Redis(w, "n2").Redis.Link = "down"
	at.Redis(w, "n3").State = fleet.Held
	at.Redis(w, "n4").Redis = nil
	at.SentinelOn(w, "n2").State = fleet.Held
	// A sentinel is never the master, whatever its report contains.
	at.SentinelOn(w, "n1").Redis = &fleet.RedisReport{Role: fleet.RoleMaster}
	slices.Reverse(w.Reports["n1"].Report.Instances)
	a := assess.Fleet(w)[0]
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
		{"nobody", 0, "the spec does not include group main, but its record is still in Consul, and no agent reports it; " +
			"nothing was changed on the nodes. Apply a spec that matches the running group, or run redfleet group remove main."},
		{"one agent", 1, "the spec does not include group main, but its record is still in Consul, and 1 agent reports it (n1); " +
			"nothing was changed on the nodes. Apply a spec that matches the running group, or run redfleet group remove main."},
		{"two agents", 2, "the spec does not include group main, but its record is still in Consul, and 2 agents report it (n1 and n2); " +
			"nothing was changed on the nodes. Apply a spec that matches the running group, or run redfleet group remove main."},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := at.Healthy(fleet.Replication, c.nodes)
			w.Spec.Spec.Groups = nil
			a := assess.Fleet(w)[0]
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
		name string
		r    fleet.Operation
		says string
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
			w := at.Healthy(fleet.Sentinel, 3)
			w.Spec.Spec.Groups, w.Requests = nil, map[string]fleet.Operation{"r1": c.r}
			if a := assess.Fleet(w)[0]; !strings.HasPrefix(a.Reason, c.says) {
				t.Errorf("the reason is %q, want %q", a.Reason, c.says)
			}
		})
	}
}

// TestAGroupThatIsJustGone checks that agents have 3 s to stop reporting a removed group.
func TestAGroupThatIsJustGone(t *testing.T) {
	t.Parallel()
	for _, kind := range []fleet.OperationKind{fleet.OperationRemove, fleet.OperationRemake} {
		for ago, want := range map[time.Duration]int{3*time.Second - 1: 0, 3 * time.Second: 1} {
			w := at.Healthy(fleet.Sentinel, 3)
			w.Spec.Spec.Groups = nil
			clear(w.Groups)
			w.Requests["r1"] = fleet.Operation{Kind: kind, Groups: []string{at.Group}, Phase: fleet.OperationDone, Since: w.Now.Add(-ago)}
			if got := assess.Fleet(w); len(got) != want {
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
		name string
		i    fleet.InstanceReport
		told bool
	}{
		{"files", fleet.InstanceReport{State: fleet.Held}, false},
		{"files of a group", fleet.InstanceReport{State: fleet.Held, GroupID: "x"}, true},
		{"it runs", fleet.InstanceReport{State: fleet.Running}, true},
		{"systemd starts it", fleet.InstanceReport{State: fleet.Held, Unit: fleet.UnitStatus{State: fleet.UnitActivating}}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.i.Group, c.i.Kind = "former", fleet.KindRedis
			w := at.Healthy(fleet.Sentinel, 3)
			at.Edit(w, "n2", func(r *fleet.ReportRecord) { r.Report.Instances = append(r.Report.Instances, c.i) })
			goal := w.Goals["n2"] // add an instance of another, removed group
			goal.Instances = append(slices.Clone(goal.Instances), fleet.InstanceGoal{ID: "redis-removed-6400", Removed: true})
			w.Goals["n2"] = goal
			if all := assess.Fleet(w); (len(all) == 2) != c.told {
				t.Errorf("%d groups are told", len(all))
			}
		})
	}
}

func TestAnOrphanIsNotDownWhileAReplicaReachesItsMaster(t *testing.T) {
	t.Parallel()
	for link, want := range map[string]fleet.GroupState{"up": fleet.GroupDegraded, "down": fleet.GroupDown} {
		w := at.Healthy(fleet.Sentinel, 3)
		w.Spec = nil
		delete(w.Reports, "n1")
		delete(w.Reports, "n3")
		at.Redis(w, "n2").Redis.Link = link
		if a := assess.Fleet(w)[0]; a.State != want {
			t.Errorf("with the link %s, the group is %s", link, a.State)
		}
	}
}
