package assess_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// crossed returns a cluster with the masters of shards 1, 2 and 3 on n1, n2 and n3 (port 6379) and
// their replicas on n2, n3 and n1 (6380).
func crossed() fleet.State { return at.HealthyCluster(3, 3, 1) }

func slotsMove(state fleet.State) {
	state.Operations["r"] = fleet.Operation{ID: "r", Kind: fleet.OperationReshard, Phase: fleet.OperationMoving, Groups: []string{at.Group}}
}

// gap leaves slot 7 unassigned.
func gap(state fleet.State) {
	report := at.ClusterReport(state, at.ShardMember(state, 1, 0))
	report.Slots = report.Slots.Without(fleet.SlotsOf(7))
}

// secondMaster promotes the replica of shard 1 without demoting its master.
func secondMaster(state fleet.State, slots ...int) {
	r := at.At(state, at.ShardMember(state, 1, 1)).Redis
	r.Role, r.Cluster.Follows, r.Cluster.Slots = fleet.RoleMaster, "", fleet.SlotsOf(slots...)
}

// fourth adds a shard without slots on n4 and n5.
func fourth(state fleet.State, leaves bool) (master, replica fleet.ShardMember) {
	master, replica = fleet.ShardMember{Node: "n4", Port: 6379, ID: at.MyID("n4")}, fleet.ShardMember{Node: "n5", Port: 6379, ID: at.MyID("n5")}
	l := at.Layout(state).Clone()
	l.Shards = append(l.Shards, fleet.Shard{Number: 4, Members: []fleet.ShardMember{master, replica}, Leaves: leaves})
	at.Relayout(state, l)
	return master, replica
}

// emptied adds a departing shard whose master has become a replica.
func emptied(state fleet.State) (master, replica fleet.ShardMember) {
	master, replica = fourth(state, true)
	at.At(state, master).Redis.Role, at.At(state, master).Redis.Link = fleet.RoleReplica, "up"
	return master, replica
}

func notStarted(state fleet.State) {
	master, replica := fourth(state, false)
	at.Edit(state, master.Node, func(r *fleet.ReportRecord) { r.Report.Instances = nil })
	at.At(state, replica).State, at.At(state, replica).Redis = fleet.Prepared, nil
}

func inZones(state fleet.State, zones ...string) {
	for i, zone := range zones {
		at.Edit(state, fmt.Sprintf("n%d", i+1), func(r *fleet.ReportRecord) { r.Report.Zone = zone })
	}
}

func wrote(state fleet.State, node string, ago time.Duration) {
	at.Edit(state, node, func(r *fleet.ReportRecord) { r.Report.At = at.Now().Add(-ago) })
}

// cutOffN1 partitions n1. Each side marks the other as failed, and n1 reports last.
func cutOffN1(state fleet.State) {
	at.KillNode(state, "n1")
	for _, own := range []fleet.ShardMember{at.ShardMember(state, 1, 0), at.ShardMember(state, 3, 1)} {
		for _, other := range at.Layout(state).Members() {
			if other.Node != "n1" {
				at.ClusterReport(state, own).Failing = append(at.ClusterReport(state, own).Failing, other.ID)
			}
		}
		at.ClusterReport(state, own).OK = false
	}
	wrote(state, "n1", time.Second)
}

func TestUnelectable(t *testing.T) {
	for _, c := range []struct {
		linkDownFor time.Duration
		config      fleet.Directives
		want        bool
	}{
		{-time.Second, nil, true},
		{0, nil, false},
		{43 * time.Second, nil, false},
		{44 * time.Second, nil, true},
		{44 * time.Second, fleet.Directives{"cluster-replica-validity-factor": {"11"}}, false},
		{43 * time.Second, fleet.Directives{"repl-ping-slave-period": {"9"}}, true},
	} {
		if got := cluster.Unelectable(c.linkDownFor, 3*time.Second, c.config); got != c.want {
			t.Errorf("link down for %s with %v: %v, want %v", c.linkDownFor, c.config, got, c.want)
		}
	}
}

func TestClusterVerdicts(t *testing.T) {
	const repair = "bring a node back, or run redfleet cluster repair main for other options."
	const takeOver = "waiting for a replica to take over. If none does, run redfleet cluster repair main."
	const unprotected = " No replica is in sync in shard 1. It would not survive the loss of n1."
	restarted := func(state fleet.State) {
		at.StopMember(state, at.ShardMember(state, 1, 0))
		at.ClusterReport(state, at.ShardMember(state, 1, 1)).Unelectable = true
	}
	six := func() fleet.State { return at.HealthyCluster(6, 3, 1) }
	for name, tc := range map[string]struct {
		world  func() fleet.State
		change func(state fleet.State)
		want   string
	}{
		"whole":          {crossed, func(fleet.State) {}, "serving: 3 shards serving with 1 replica each."},
		"whole on six":   {six, func(fleet.State) {}, "serving: 3 shards serving with 1 replica each."},
		"no replicas":    {func() fleet.State { return at.HealthyCluster(3, 3, 0) }, func(fleet.State) {}, "serving: 3 shards serving with 0 replicas each. It would not survive the loss of n1, n2 or n3."},
		"three zones":    {crossed, func(state fleet.State) { inZones(state, "a", "b", "c") }, "serving: 3 shards serving with 1 replica each."},
		"one zone":       {crossed, func(state fleet.State) { inZones(state, "a", "a", "a") }, "serving: 3 shards serving with 1 replica each."},
		"two zones":      {crossed, func(state fleet.State) { inZones(state, "a", "b", "a") }, "serving: 3 shards serving with 1 replica each. It would not survive the loss of zone a."},
		"a zone unnamed": {crossed, func(state fleet.State) { inZones(state, "", "b", "") }, "serving: 3 shards serving with 1 replica each."},
		"a machine is lost": {crossed, func(state fleet.State) { at.KillNode(state, "n1") },
			"down: slots 0-5460 are not served: no master is running in shard 1; " + takeOver},
		"the only replica has not synced since its start": {six, restarted,
			"down: slots 0-5460 are not served: no master is running in shard 1, and no replica will be elected in shard 1, because none has synced since it started or recently enough; " + repair},
		"another replica has synced": {func() fleet.State { return at.HealthyCluster(3, 3, 2) }, restarted, "no master is running in shard 1; " + takeOver},
		"the other replica is down": {func() fleet.State { return at.HealthyCluster(3, 3, 2) }, func(state fleet.State) { restarted(state); at.StopMember(state, at.ShardMember(state, 1, 2)) },
			"or recently enough; " + repair},
		"and its replica has taken over": {crossed, func(state fleet.State) { at.KillNode(state, "n1"); at.MoveMaster(state, at.ShardMember(state, 1, 1)) },
			"degraded: every slot is served, but n1 (2 instances) is considered down (unreachable from n2, n3) (also failing: masters). No replica is in sync in shards 1 and 3. It would not survive the loss of n2 or n3."},
		"and it is back": {crossed, func(state fleet.State) { at.MoveMaster(state, at.ShardMember(state, 1, 1)) },
			"degraded: every slot is served, but n2 has 2 of the 3 masters. It would not survive the loss of n2."},
		"two masters of different slots": {six, func(state fleet.State) { gap(state); secondMaster(state, 7) }, "run redfleet cluster repair main." + unprotected},
		"two masters of the same slot":   {six, func(state fleet.State) { secondMaster(state, 7) }, "becomes a replica (also failing: slots)." + unprotected},
		"a second master without slots":  {six, func(state fleet.State) { secondMaster(state) }, "becomes a replica." + unprotected},
		"a replica's machine is lost": {six, func(state fleet.State) { at.KillNode(state, at.ShardMember(state, 1, 1).Node) },
			"degraded: every slot is served, but redis-main-6379 on n4 is considered down (unreachable from n1, n2, n3, n5, n6). No replica is in sync in shard 1. It would not survive the loss of n1."},
		"one of two instances is seen down": {crossed, func(state fleet.State) {
			wrote(state, "n3", time.Second)
			at.ClusterReport(state, at.ShardMember(state, 2, 1)).Failing = []string{at.ShardMember(state, 1, 1).ID}
			at.ClusterReport(state, at.ShardMember(state, 3, 0)).Unreached = []string{at.ShardMember(state, 1, 1).ID}
		}, "degraded: every slot is served, but redis-main-6380 on n2 is considered down (unreachable from n3). No replica is in sync in shard 1. It would not survive the loss of n1."},
		"a replica lacks keys": {crossed, func(state fleet.State) { at.At(state, at.ShardMember(state, 2, 1)).Redis.LacksKeys = true }, "No replica is in sync in shard 2. It would not survive the loss of n2."},
		"a link is down": {crossed, func(state fleet.State) { at.At(state, at.ShardMember(state, 2, 1)).Redis.Link = "down" },
			"degraded: every slot is served, but shard 2: n3's replication link to n2 is down. No replica is in sync in shard 2. It would not survive the loss of n2."},
		"a shard is dead": {crossed, func(state fleet.State) {
			at.StopMember(state, at.ShardMember(state, 2, 0))
			at.StopMember(state, at.ShardMember(state, 2, 1))
		},
			"down: slots 5461-10921 are not served: no server is running in shard 2; " + repair},
		"two machines are lost": {crossed, func(state fleet.State) { at.KillNode(state, "n1", "n2") }, "down: slots 0-10921 are not served: no server is running in shard 1; " + repair},
		"a machine with three is lost": {func() fleet.State { return at.HealthyCluster(3, 3, 2) }, func(state fleet.State) { at.KillNode(state, "n1"); at.MoveMaster(state, at.ShardMember(state, 1, 1)) },
			"but n1 (3 instances) is considered down (unreachable from n2, n3) (also failing: masters). It would not survive the loss of n2."},
		"a first shard is missing from its agent's report": {six, func(state fleet.State) { delete(state.Reports, "n1"); delete(state.Reports, "n4") }, "no server is running in shard 1; " + repair},
		"two masters are dead": {crossed, func(state fleet.State) {
			at.StopMember(state, at.ShardMember(state, 1, 0))
			at.StopMember(state, at.ShardMember(state, 2, 0))
		},
			"down: slots 0-10921 are not served: no master is running in shards 1 and 2, and too few masters are left to elect a replica; " + repair},
		"a lost majority comes before a replica that has not synced": {six, func(state fleet.State) { restarted(state); at.StopMember(state, at.ShardMember(state, 2, 0)) },
			"too few masters are left to elect a replica; " + repair},
		"half of the masters are dead": {func() fleet.State { return at.HealthyCluster(4, 4, 1) },
			func(state fleet.State) {
				at.StopMember(state, at.ShardMember(state, 1, 0))
				at.StopMember(state, at.ShardMember(state, 2, 0))
			}, "too few masters are left to elect a replica; " + repair},
		"a master refuses": {crossed, func(state fleet.State) { at.ClusterReport(state, at.ShardMember(state, 1, 0)).OK = false },
			"down: n1:6379, the master of shard 1, refuses commands (CLUSTERDOWN): it has just started, or cannot reach the other masters."},
		"a partitioned node marks no peer as failed": {crossed, cutOffN1, "down: n1:6379, the master of shard 1, refuses commands (CLUSTERDOWN): it has just started, or cannot reach the other masters."},
		"a slot has no owner":                        {crossed, gap, "down: slots 7 have no owner; waiting for the coordinator to assign them to a shard."},
		"a slot is between two reports":              {crossed, func(state fleet.State) { gap(state); slotsMove(state) }, "serving: 3 shards serving with 1 replica each."},
		"a master dies while slots move": {crossed, func(state fleet.State) { slotsMove(state); at.StopMember(state, at.ShardMember(state, 1, 0)) },
			"down: slots 0-5460 are not served: no master is running in shard 1; " + takeOver},
		"a new shard has not started": {crossed, func(state fleet.State) { notStarted(state); gap(state); slotsMove(state) },
			"degraded: every slot is served, but redis-main-6379 on n4 is missing from its agent's report; redis-main-6379 on n5 is prepared (also failing: roles, offsets, writable)."},
		"and is not blamed": {crossed, func(state fleet.State) { notStarted(state); at.StopMember(state, at.ShardMember(state, 1, 0)) }, "no master is running in shard 1; " + takeOver},
		"a later shard is held": {crossed, func(state fleet.State) {
			master, replica := fourth(state, false)
			at.MoveSlots(state, fleet.SlotsOf(7), 4)
			at.StopMember(state, master)
			at.StopMember(state, replica)
		}, "down: slots 7 are not served: no server is running in shard 4; " + repair},
		"the machines of a later shard are lost": {crossed, func(state fleet.State) {
			fourth(state, false)
			at.MoveSlots(state, fleet.SlotsOf(7), 4)
			at.KillNode(state, "n4", "n5")
		}, "no server is running in shard 4; " + repair},
		"a shard that leaves is empty": {crossed, func(state fleet.State) { emptied(state); gap(state); slotsMove(state) }, "serving: 3 shards serving with 1 replica each."},
		"one that stays has replicas only": {crossed, func(state fleet.State) {
			at.At(state, at.ShardMember(state, 1, 0)).Redis.Role, at.ClusterReport(state, at.ShardMember(state, 1, 0)).Slots = fleet.RoleReplica, nil
		}, "no master is running in shard 1; " + takeOver},
		"the master of a shard that leaves dies with slots": {crossed, func(state fleet.State) {
			master, _ := fourth(state, true)
			at.MoveSlots(state, fleet.SlotsOf(7), 4)
			slotsMove(state)
			at.StopMember(state, master)
		}, "down: slots 7 are not served: no master is running in shard 4; " + takeOver},
		"a shard that leaves is checked": {crossed, func(state fleet.State) {
			_, replica := fourth(state, true)
			at.At(state, replica).Redis.Link = "down"
		}, "degraded: every slot is served, but shard 4: n5's replication link to n4 is down."},
		"no agent reports": {crossed, func(state fleet.State) {
			for node := range state.Reports {
				at.Edit(state, node, func(r *fleet.ReportRecord) { r.Alive = false })
			}
		}, "down: no agent of the group is reporting, so the state of its servers is unknown: check the agents and their connection to Consul."},
		"a master's agent is silent, and no peer vouches": {six, func(state fleet.State) {
			at.Silence(state, "n1")
			for _, member := range at.Layout(state).Members() {
				at.ClusterReport(state, member).Unreached = []string{at.ShardMember(state, 1, 0).ID}
			}
		}, "down: slots 0-5460 are not served: no master is running in shard 1; " + takeOver},
		"nor do those that do not know it": {six, func(state fleet.State) {
			at.Silence(state, "n1")
			for _, member := range at.Layout(state).Members() {
				at.ClusterReport(state, member).Missing = []string{at.ShardMember(state, 1, 0).ID}
			}
		}, "no master is running in shard 1; " + takeOver},
		"the bus vouches": {six, func(state fleet.State) { at.Silence(state, "n1") }, "degraded: every slot is served, but n1: its agent does not answer Consul's check; the last report is 10s old."},
		"an older coordinator made it": {crossed, func(state fleet.State) { at.EditGroup(state, func(g *fleet.Group) { g.Cluster = nil }) },
			"degraded: an older coordinator recorded this cluster without shards, so current agents reject any goal that includes it: run redfleet group remove main, and apply again."},
	} {
		state := tc.world()
		tc.change(state)
		a := assess.Group(state, at.Group)
		if got := string(a.State) + ": " + a.Reason; !strings.HasSuffix(got, tc.want) {
			t.Errorf("%s:\n got %s\nwant %s", name, got, tc.want)
		}
		if a.State == fleet.GroupDown && strings.Contains(a.Reason, "slots") && a.Indispensable != nil {
			t.Errorf("%s: it is down, and would not survive %v", name, a.Indispensable)
		}
	}
}

func TestClusterChecks(t *testing.T) {
	member := func(state fleet.State) *fleet.ClusterReport {
		return at.ClusterReport(state, at.ShardMember(state, 2, 0))
	}
	first := func(state fleet.State) []string { return []string{at.ShardMember(state, 1, 0).ID} }
	for _, tc := range []struct {
		check  string
		change func(state fleet.State)
		want   string
	}{
		{"slots", nil, "ok 16384 on 3 masters"},
		{"slots", gap, "no running master owns slots 7"},
		{"slots", func(state fleet.State) { member(state).Open = fleet.SlotsOf(9) }, "n2:6379 has open slots: 9"},
		{"slots", func(state fleet.State) { member(state).Slots = member(state).Slots.With(fleet.SlotsOf(9)) }, "n2:6379 claims slots that another master also claims: 9"},
		{"slots", func(state fleet.State) { member(state).Open = fleet.SlotsOf(9); slotsMove(state) }, "ok 16384 on 3 masters; some are moving"},
		{"cluster-state", nil, "ok ok on 6 servers"},
		{"cluster-state", func(state fleet.State) { at.ClusterReport(state, at.ShardMember(state, 1, 0)).OK = false }, "commands are refused (CLUSTERDOWN) by n1:6379"},
		{"agreement", nil, "ok 6 servers agree"},
		{"agreement", func(state fleet.State) { member(state).ID, member(state).Map = "other", "map-2" }, "n2:6379 does not have its assigned cluster node ID"},
		{"agreement", func(state fleet.State) { at.At(state, at.ShardMember(state, 2, 0)).Redis.Cluster = nil }, "n2:6379 does not have its assigned cluster node ID"},
		{"agreement", func(state fleet.State) { member(state).Missing = first(state) }, "n2:6379 does not know n1:6379"},
		{"agreement", func(state fleet.State) {
			member(state).Missing = first(state)
			at.StopMember(state, at.ShardMember(state, 1, 0))
		}, "ok 5 servers agree"},
		{"agreement", func(state fleet.State) { member(state).Strangers = []string{"0123456789abc"} }, "n2:6379 knows 01234567 from outside this cluster's layout"},
		{"agreement", func(state fleet.State) { member(state).Map = "map-2" }, "servers disagree on slot ownership: n1:6379, n2:6380, n3:6380, n3:6379 and n1:6380 versus n2:6379"},
		{"agreement", func(state fleet.State) { member(state).Map = "map-2"; slotsMove(state) }, "ok 6 servers agree"},
		{"bus", nil, "ok 30 pairs connected"},
		{"bus", func(state fleet.State) { member(state).Unreached = first(state) }, "n2:6379 cannot reach n1:6379 on the cluster bus (server port + 10000)"},
		{"bus", func(state fleet.State) { member(state).Failing = first(state) }, "n2:6379 cannot reach n1:6379 on the cluster bus (server port + 10000)"},
		{"masters", nil, "ok 3 masters on 3 nodes"},
		{"masters", func(state fleet.State) { at.StopMember(state, at.ShardMember(state, 1, 0)) }, "ok 2 masters on 2 nodes"},
		{"masters", func(state fleet.State) {
			fourth(state, false)
			at.MoveSlots(state, fleet.SlotsOf(7), 4)
			at.MoveMaster(state, at.ShardMember(state, 1, 1))
		}, "n2 has 2 of the 4 masters"},
		{"masters", func(state fleet.State) {
			l := at.Layout(state).Clone()
			l.Shards[0].Members[1].Node, l.Shards[0].Members[1].Port = "n1", 6381
			at.Relayout(state, l)
		}, "n1 has two copies of shard 1"},
		{"roles", nil, "ok passed in 3 shards"},
		{"roles", func(state fleet.State) { at.At(state, at.ShardMember(state, 2, 1)).Redis.Role = fleet.RoleMaster }, "shard 2: n2 and n3 each claim to be master"},
		{"instances", func(state fleet.State) {
			at.StopMember(state, at.ShardMember(state, 1, 0))
			at.StopMember(state, at.ShardMember(state, 3, 1))
		}, "redis-main-6379 on n1 is held; redis-main-6380 on n1 is held"},
	} {
		state := crossed()
		if tc.change != nil {
			tc.change(state)
		}
		checks := assess.Group(state, at.Group).Checks
		c := checks[slices.IndexFunc(checks, func(c fleet.Check) bool { return c.Name == tc.check })]
		got := c.Seen
		if c.OK {
			got = "ok " + got
		}
		if !strings.HasPrefix(got, tc.want) || c.OK && got != tc.want || c.Want == "" || c.AgeS != at.Age.Seconds() {
			t.Errorf("%s: %+v, want %s", tc.check, c, tc.want)
		}
	}
}

// TestMasterOfAShard checks that competing masters are ranked by slot ownership, then config epoch.
func TestMasterOfAShard(t *testing.T) {
	for want, second := range map[string]fleet.ClusterReport{"n1": {Epoch: 9}, "n2": {Epoch: 9, Slots: fleet.SlotsOf(1)}} {
		state := crossed()
		r := at.At(state, at.ShardMember(state, 1, 1)).Redis
		r.Role, r.Cluster = fleet.RoleMaster, &second
		if got := assess.Cluster(state, at.Group).Shards[0].Master.Node; got != want {
			t.Errorf("with %+v the master is on %s, want %s", second, got, want)
		}
	}
}

// TestConflictingClaimsOnTheBus checks that only running, reporting instances on other nodes decide
// which instance is partitioned.
func TestConflictingClaimsOnTheBus(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(state fleet.State, n3 fleet.ShardMember)
		up     bool
	}{
		"one more is against the accuser": {func(fleet.State, fleet.ShardMember) {}, true},
		"as many are for it": {func(state fleet.State, n3 fleet.ShardMember) {
			at.ClusterReport(state, n3).Failing, at.ClusterReport(state, n3).Missing = nil, at.ClusterReport(state, n3).Failing
		}, false},
		"that one is offline":   {func(state fleet.State, _ fleet.ShardMember) { at.Silence(state, "n3") }, false},
		"that one does not run": {func(state fleet.State, n3 fleet.ShardMember) { at.At(state, n3).State = fleet.Held }, false},
	} {
		state := at.HealthyCluster(3, 3, 0)
		accuser, accused, n3 := at.ShardMember(state, 1, 0), at.ShardMember(state, 2, 0), at.ShardMember(state, 3, 0)
		wrote(state, "n1", time.Second)
		at.ClusterReport(state, accuser).Failing, at.ClusterReport(state, accused).Unreached, at.ClusterReport(state, n3).Failing = []string{accused.ID}, []string{accuser.ID}, []string{accuser.ID}
		tc.change(state, n3)
		if up := assess.Cluster(state, at.Group).Servers[1].Up; up != tc.up {
			t.Errorf("%s: the accused is up: %v", name, up)
		}
	}
}

func TestShardsInAnAssessment(t *testing.T) {
	state := crossed()
	at.StopMember(state, at.ShardMember(state, 2, 0))
	at.Layout(state).Shards[2].Leaves = true
	of := func(shard, n int, link string) fleet.ReplicaStatus {
		return fleet.ReplicaStatus{Node: at.ShardMember(state, shard, n).Node, Addr: at.MemberAddr(at.ShardMember(state, shard, n)), Link: link}
	}
	want := []fleet.ShardStatus{
		{Shard: 1, Slots: fleet.Slots{{First: 0, Last: 5460}}, Master: &fleet.MasterStatus{Node: "n1", Addr: at.Server("n1")}, Replicas: []fleet.ReplicaStatus{of(1, 1, "up")}},
		{Shard: 2, Replicas: []fleet.ReplicaStatus{of(2, 0, "down"), of(2, 1, "down")}},
		{Shard: 3, Slots: fleet.Slots{{First: 10922, Last: 16383}}, Master: &fleet.MasterStatus{Node: "n3", Addr: at.Server("n3")}, Replicas: []fleet.ReplicaStatus{of(3, 1, "up")}, Leaves: true},
	}
	want[1].Replicas[0].LastMaster = true
	a := assess.Group(state, at.Group)
	if d := cmp.Diff(want, a.Shards); d != "" || a.Master != nil || len(a.Replicas) > 0 {
		t.Errorf("master %v, replicas %v\n%s", a.Master, a.Replicas, d)
	}
}

func TestClusterWithoutARecord(t *testing.T) {
	fresh := func(change func(*fleet.ReportRecord)) fleet.State {
		state := at.FreshCluster(3, 3, 1)
		at.Edit(state, "n2", change)
		return state
	}
	lost := func(change func(state fleet.State)) fleet.State {
		state := crossed()
		change(state)
		delete(state.Groups, at.Group)
		return state
	}
	for want, state := range map[string]fleet.State{
		"electing: all nodes are ready; waiting for the coordinator to place 3 shards.": fresh(func(*fleet.ReportRecord) {}),
		"forming: ":  fresh(func(r *fleet.ReportRecord) { r.Alive = false }),
		"electing: ": fresh(func(r *fleet.ReportRecord) { r.Report.Engines[0].Version = "6.2.6" }),
		"degraded: ": lost(func(fleet.State) {}),
		"down: ": lost(func(state fleet.State) {
			for shard := range 3 {
				at.StopMember(state, at.ShardMember(state, shard+1, 0))
			}
		}),
	} {
		a := assess.Group(state, at.Group)
		if got := string(a.State) + ": " + a.Reason; !strings.HasPrefix(got, want) || strings.Contains(got, "coordinator to place") != strings.Contains(want, "coordinator to place") || a.Indispensable != nil {
			t.Errorf("%s, and would not survive %v; want %s", got, a.Indispensable, want)
		}
	}
}

// TestInstancesOfAClusterThatIsNotPlaced checks that the expected instances come from the spec
// until there is a layout.
func TestInstancesOfAClusterThatIsNotPlaced(t *testing.T) {
	if seen := assess.Group(at.FreshCluster(3, 3, 1), at.Group).Checks[1].Seen; strings.Count(seen, "is missing from its agent's report") != 6 || !strings.Contains(seen, "redis-main-6380 on n3") {
		t.Error(seen)
	}
}

func TestOrphanedCluster(t *testing.T) {
	for _, recorded := range []bool{true, false} {
		state := crossed()
		at.MoveMaster(state, at.ShardMember(state, 1, 1))
		at.MoveMaster(state, at.ShardMember(state, 3, 1))
		want := assess.Group(state, at.Group).Shards
		last := at.At(state, at.ShardMember(state, 3, 1))
		if state.Spec = nil; !recorded {
			delete(state.Groups, at.Group)
		}
		a := assess.Group(state, at.Group)
		if d := cmp.Diff(want, a.Shards); d != "" || a.State != fleet.GroupDegraded || a.Topology != fleet.Cluster || a.Master != nil || len(a.Replicas) > 0 {
			t.Errorf("recorded %v: %+v\n%s", recorded, a, d)
		}
		last.State, last.Redis = fleet.Held, nil
		if a := assess.Group(state, at.Group); a.State != fleet.GroupDown || (len(a.Shards) == 3) != recorded {
			t.Errorf("recorded %v, without a master: %+v", recorded, a)
		}
	}
}

// TestAdoptedCluster checks that two adopted instances on one node are distinguished, and that
// later members do not count as adopted.
func TestAdoptedCluster(t *testing.T) {
	state := crossed()
	at.EditGroup(state, func(g *fleet.Group) {
		g.Adopted = &fleet.Adoption{Instances: []fleet.AdoptedInstance{
			{Node: "n1", Kind: fleet.KindRedis, MyID: at.ShardMember(state, 1, 0).ID, From: fleet.Origin{Unit: "a", Moved: true}},
			{Node: "n1", Kind: fleet.KindRedis, MyID: at.ShardMember(state, 3, 1).ID, From: fleet.Origin{Unit: "b"}},
		}}
	})
	want := &fleet.AdoptedStatus{Of: 2, Moved: 1, Waiting: []fleet.AdoptedWaiting{{Node: "n1", ID: "redis-main-6380", Unit: "b"}}}
	if d := cmp.Diff(want, assess.Group(state, at.Group).Adopted); d != "" {
		t.Error(d)
	}
}

// TestExcerptOfACluster checks that the per-group records yield the same assessment and contain the
// layout only once.
func TestExcerptOfACluster(t *testing.T) {
	state := crossed()
	at.StopMember(state, at.ShardMember(state, 1, 1))
	state.Goals["n1"].Instances[0].Assigned = fleet.Held
	part := state.Parts().GroupView(fleet.KeysOf(at.Fleet), at.Group, "c1").State(state.Now)
	if d := cmp.Diff(assess.Group(state, at.Group), assess.Group(part, at.Group)) + cmp.Diff(state.Cluster(at.Group), part.Cluster(at.Group)); d != "" {
		t.Error(d)
	}
	if part.Goals["n2"].Instances[0].Cluster != nil || state.Goals["n2"].Instances[0].Cluster == nil {
		t.Error("the layout is to be left out of a second goal, in the excerpt alone")
	}
}

// TestLoadingMasterWillVote checks that the status does not report a lost majority while the master that completes it
// is loading its data.
func TestLoadingMasterWillVote(t *testing.T) {
	t.Parallel()
	state := crossed()
	loading := at.At(state, at.ShardMember(state, 1, 0))
	loading.State, loading.Redis.Loading = fleet.Held, true
	at.StopMember(state, at.ShardMember(state, 2, 0))
	const want = "no master is serving in shard 2; waiting for a replica to take over"
	if a := assess.Group(state, at.Group); !strings.Contains(a.Reason, want) {
		t.Errorf("got %q, want %q", a.Reason, want)
	}
}
