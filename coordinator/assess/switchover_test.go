package assess_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// wantSplit checks that status and verify both warn of lost writes, or both say that a report is outdated.
func wantSplit(t *testing.T, state fleet.State, split bool) {
	t.Helper()
	a := assess.Group(state, at.Group)
	for _, text := range []string{a.Reason, check(t, a, assess.CheckRoles).Seen} {
		if strings.Contains(text, "will be lost") != split || strings.Contains(text, "has not reported its new role yet") == split || a.State != fleet.GroupDegraded {
			t.Errorf("split is %v, and the group is %s: %s", split, a.State, text)
		}
	}
}

func TestSwitchoverIsNotASplit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		phase fleet.OperationPhase
		age   time.Duration
		edit  func(*fleet.Operation)
		split bool
	}{
		"running":         {phase: fleet.OperationRunning, age: 30*time.Second - 1},
		"stuck":           {phase: fleet.OperationRunning, age: 30 * time.Second, split: true},
		"just finished":   {phase: fleet.OperationDone, age: 5*time.Second - 1},
		"long finished":   {phase: fleet.OperationDone, age: 5 * time.Second, split: true},
		"not started":     {phase: fleet.OperationPending, split: true},
		"from any node":   {phase: fleet.OperationDone, edit: func(op *fleet.Operation) { op.Node = "" }},
		"failed":          {phase: fleet.OperationDone, edit: func(op *fleet.Operation) { op.Refused = true }, split: true},
		"of another node": {phase: fleet.OperationDone, edit: func(op *fleet.Operation) { op.Node = "n3" }, split: true},
		"of other groups": {phase: fleet.OperationDone, edit: func(op *fleet.Operation) { op.Groups = []string{"other"} }, split: true},
		"another kind":    {phase: fleet.OperationDone, edit: func(op *fleet.Operation) { op.Kind = fleet.OperationRollout }, split: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			group, cluster := at.Healthy(fleet.Sentinel, 3), crossed()
			demoteNobody(group, "n2")
			at.At(cluster, at.ShardMember(cluster, 1, 1)).Redis.Role = fleet.RoleMaster
			for kind, state := range map[fleet.OperationKind]fleet.State{fleet.OperationFailover: group, fleet.OperationShardFailover: cluster} {
				op := fleet.Operation{Kind: kind, Groups: []string{at.Group}, Node: "n1", Phase: c.phase, Since: state.Now.Add(-c.age)}
				if c.edit != nil {
					c.edit(&op)
				}
				state.Operations["r1"] = op
				wantSplit(t, state, c.split)
			}
		})
	}
}

// TestShardFailoverIsNotAnOutage checks that two replicas following each other, as seen if the old
// master reports first, are an outage only after 3 s.
func TestShardFailoverIsNotAnOutage(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		age  time.Duration
		edit func(fleet.State)
		want fleet.GroupState
	}{
		"just now": {3*time.Second - 1, func(fleet.State) {}, fleet.GroupDegraded},
		"it lasts": {3 * time.Second, func(fleet.State) {}, fleet.GroupDown},
		"follows another": {0, func(state fleet.State) {
			at.ClusterReport(state, at.ShardMember(state, 1, 1)).Follows = at.ShardMember(state, 2, 0).ID
		}, fleet.GroupDown},
		"another shard too": {0, func(state fleet.State) { at.StopMember(state, at.ShardMember(state, 3, 0)) }, fleet.GroupDown},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			state := crossed()
			old := at.ShardMember(state, 1, 0)
			c.edit(state)
			at.At(state, old).Redis.Role, at.ClusterReport(state, old).Slots, at.ClusterReport(state, old).Follows = fleet.RoleReplica, nil, at.ShardMember(state, 1, 1).ID
			reported(state, "n1", c.age)
			reported(state, "n2", time.Minute)
			if a := assess.Group(state, at.Group); a.State != c.want {
				t.Errorf("%s: %s", a.State, a.Reason)
			}
		})
	}
}

// TestSlowMasterIsNotDown checks that a slow master is down only once a peer cannot reach it.
func TestSlowMasterIsNotDown(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		edit func(master *fleet.InstanceReport, peer *fleet.ClusterReport, id string)
		want fleet.GroupState
	}{
		"slow":      {func(*fleet.InstanceReport, *fleet.ClusterReport, string) {}, fleet.GroupDegraded},
		"failing":   {func(_ *fleet.InstanceReport, p *fleet.ClusterReport, id string) { p.Failing = []string{id} }, fleet.GroupDown},
		"unreached": {func(_ *fleet.InstanceReport, p *fleet.ClusterReport, id string) { p.Unreached = []string{id} }, fleet.GroupDown},
		"ended":     {func(m *fleet.InstanceReport, _ *fleet.ClusterReport, _ string) { m.Unit.State = fleet.UnitInactive }, fleet.GroupDown},
		"refuses":   {func(m *fleet.InstanceReport, _ *fleet.ClusterReport, _ string) { m.Reason = "connection refused" }, fleet.GroupDown},
	} {
		state := crossed()
		member := at.ShardMember(state, 1, 0)
		master := at.At(state, member)
		master.State, master.Redis, master.Reason = fleet.Held, nil, "INFO: not reachable: i/o timeout"
		c.edit(master, at.ClusterReport(state, at.ShardMember(state, 2, 0)), member.ID)
		if a := assess.Group(state, at.Group); a.State != c.want {
			t.Errorf("%s: %s: %s", name, a.State, a.Reason)
		}
	}
	for flags, want := range map[string]fleet.GroupState{"master": fleet.GroupDegraded, "s_down,master": fleet.GroupDown, "": fleet.GroupDown} {
		state := at.Healthy(fleet.Replication, 3) // no sentinel can confirm that the master is up
		if flags != "" {
			state = at.Healthy(fleet.Sentinel, 3)
			at.SentinelOn(state, "n2").Sentinel.MasterFlags = flags
		}
		master := at.Redis(state, "n1")
		master.State, master.Redis, master.Reason = fleet.Held, nil, "INFO: not reachable: i/o timeout"
		if a := assess.Group(state, at.Group); a.State != want {
			t.Errorf("sentinel flags %q: %s: %s", flags, a.State, a.Reason)
		}
	}
}

// TestGapBetweenReports checks that a coverage gap is briefly tolerated if the slot maps differ
// because only the slot's old owner has reported.
func TestGapBetweenReports(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		age     time.Duration
		slotMap string
		want    fleet.GroupState
	}{
		"just now":  {3*time.Second - 1, "another", fleet.GroupDegraded},
		"it lasts":  {3 * time.Second, "another", fleet.GroupDown},
		"all agree": {0, "", fleet.GroupDown},
	} {
		state := crossed()
		gap(state)
		at.ClusterReport(state, at.ShardMember(state, 1, 0)).Map += c.slotMap
		for _, node := range []string{"n1", "n2", "n3"} {
			reported(state, node, c.age)
		}
		if a := assess.Group(state, at.Group); a.State != c.want {
			t.Errorf("%s: %s: %s", name, a.State, a.Reason)
		}
	}
}

// TestNewerReportShowsTheDemotion checks that a second master counts as demoted only if a newer
// report lists it as a replica.
func TestNewerReportShowsTheDemotion(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		edit  func(fleet.State)
		split bool
	}{
		"newer":      {func(fleet.State) {}, false},
		"older":      {func(state fleet.State) { reported(state, "n1", time.Second) }, true},
		"not listed": {func(state fleet.State) { at.Redis(state, "n2").Redis.Replicas = []fleet.Addr{at.Server("n3")} }, true},
		"a third":    {func(state fleet.State) { demoteNobody(state, "n3") }, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			state := at.Healthy(fleet.Sentinel, 3)
			at.Promote(state, "n2")
			demoteNobody(state, "n1")
			reported(state, "n1", time.Minute)
			c.edit(state)
			wantSplit(t, state, c.split)
		})
	}
}

// TestWhichUnreportedMasterIsExplained covers reports that fit several explanations or none.
func TestWhichUnreportedMasterIsExplained(t *testing.T) {
	t.Parallel()
	const failedOver, slow = "has failed over", "slow or blocked"
	followEachOther := func(state fleet.State) {
		a, b := at.ShardMember(state, 1, 1), at.ShardMember(state, 1, 2)
		at.ClusterReport(state, a).Follows, at.ClusterReport(state, b).Follows = b.ID, a.ID
		reported(state, a.Node, 0)
	}
	for name, c := range map[string]struct {
		edit func(fleet.State)
		want string
	}{
		"the shard has a master":        {followEachOther, ""},
		"a failover from a slow master": {func(state fleet.State) { followEachOther(state); at.TimeOut(state, at.ShardMember(state, 1, 0)) }, failedOver},
		"no server answers":             {func(state fleet.State) { at.TimeOut(state, at.Layout(state).Members()...) }, ""},
	} {
		state := at.HealthyCluster(3, 3, 2)
		c.edit(state)
		reason := assess.Group(state, at.Group).Reason
		if strings.Contains(reason, failedOver) != (c.want == failedOver) || strings.Contains(reason, slow) {
			t.Errorf("%s: %s", name, reason)
		}
	}
}

// TestSlowServerBesideAStoppedOne checks that the other servers' view decides which of the two is the master.
func TestSlowServerBesideAStoppedOne(t *testing.T) {
	t.Parallel()
	for stopped, want := range []fleet.GroupState{fleet.GroupDown, fleet.GroupDegraded} {
		state := at.HealthyCluster(6, 3, 1)
		at.StopMember(state, at.ShardMember(state, 1, stopped))
		at.TimeOut(state, at.ShardMember(state, 1, 1-stopped))
		if a := assess.Group(state, at.Group); a.State != want {
			t.Errorf("server %d has stopped, and the group is %s: %s", stopped, a.State, a.Reason)
		}
	}
}

// TestStalledClusterIsNotCalledStopped covers servers that all miss their agents' timeouts, so that none can vouch for another.
func TestStalledClusterIsNotCalledStopped(t *testing.T) {
	t.Parallel()
	state := at.HealthyCluster(3, 3, 1)
	at.TimeOut(state, at.Layout(state).Members()...)
	const want = "no server is responding in shards 1, 2 and 3; check whether a node is overloaded"
	if a := assess.Group(state, at.Group); a.State != fleet.GroupDown || !strings.Contains(a.Reason, want) {
		t.Errorf("%s: %s", a.State, a.Reason)
	}
}
