package assess_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestReasonsInFull(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		topology fleet.Topology
		do       func(state fleet.State)
		message  string
	}{
		{"writes refused, every replica follows", fleet.Sentinel, func(state fleet.State) {
			at.Redis(state, "n1").Redis.MinReplicas = 1
		}, "n1 refuses writes (NOREPLICAS): 0 replicas responded in time, but min-replicas-to-write requires 1."},
		{"writes refused, and who is to come back: down, without a link, at another master", fleet.Sentinel, func(state fleet.State) {
			at.Redis(state, "n1").Redis.MinReplicas = 1
			at.Redis(state, "n2").Redis.Link = "down"
			at.Redis(state, "n3").Redis.Master = at.Server("n2")
			at.Redis(state, "n4").State, at.Redis(state, "n4").Redis = fleet.Held, nil
		}, "n1 refuses writes (NOREPLICAS): 0 replicas responded in time, but min-replicas-to-write requires 1; bring back n2, n3 and n4 " +
			"(also failing: instances, roles, links)."},
		{"writes refused: what is aside is not named too", fleet.Sentinel, func(state fleet.State) {
			at.Redis(state, "n1").Redis.MinReplicas = 1
			at.Redis(state, "n2").Redis.Drift = []string{"port"}
			at.Redis(state, "n3").Redis.ReadOnly = false
		}, "n1 refuses writes (NOREPLICAS): 0 replicas responded in time, but min-replicas-to-write requires 1 (also failing: read-only)."},
		{"nothing to promote, and nothing is kept from it", fleet.Sentinel, func(state fleet.State) {
			promoteNobody(state)
		}, "redis-main-6379 on n1, the last master, is held; no replica can be promoted: bring back the last master or a replica that has its data; " +
			"if they are permanently lost, recreate the group from the remaining data: redfleet group remove, then apply. That loses whatever only the missing servers have (the amount is unknown)."},
		{"equal copies wait for a node with newer data", fleet.Sentinel, func(state fleet.State) {
			promoteNobody(state)
			at.Redis(state, "n2").Wait, at.Redis(state, "n3").Wait = waitForN1(), waitForN1()
		}, "redis-main-6379 on n1, the last master, is held; no replica can be promoted: bring back the last master or a replica that has its data." +
			waitsForN1},
		{"a master without sentinels loads", fleet.Replication, func(state fleet.State) {
			loads(state, "n1")
		}, "n1, the last master, is loading its data; writes resume when loading completes."},
		{"the server that the sentinels name is a replica", fleet.Sentinel, func(state fleet.State) {
			r := at.Redis(state, "n1").Redis
			r.Role, r.Master, r.Link, r.Replicas = fleet.RoleReplica, at.Server("n2"), "down", nil
		}, "n1, the expected master, is now a replica; waiting for the sentinels to promote a replica."},
		{"the last master by what its replicas follow", fleet.Replication, func(state fleet.State) {
			at.Redis(state, "n2").State, at.Redis(state, "n2").Redis = fleet.Held, nil
			at.Edit(state, "n1", func(r *fleet.ReportRecord) { r.Report.Instances = nil })
		}, "redis-main-6379 on n1, the last master, is missing from its agent's report; this topology has no automatic failover: bring that server back or, if it is permanently lost, send REPLICAOF NO ONE to another server, which loses the writes that it has not received (the amount is unknown)."},
		{"the last master by its own last word", fleet.Replication, func(state fleet.State) {
			for node := range state.Reports {
				at.Redis(state, node).Redis.Master = fleet.Addr{}
			}
			at.Redis(state, "n1").State = fleet.Held
		}, "redis-main-6379 on n1, the last master, is held; this topology has no automatic failover: bring that server back or, if it is permanently lost, send REPLICAOF NO ONE to another server, which loses the writes that it has not received (the amount is unknown)."},
		{"no server runs", fleet.Replication, func(state fleet.State) {
			for node := range state.Reports {
				at.Redis(state, node).State = fleet.Held
			}
		}, "redis-main-6379 on n1, the last master, is held; this topology has no automatic failover: bring that server back. If no server can start, " +
			"recreate the group from its data: redfleet group remove, then apply. That loses whatever only the missing servers have (the amount is unknown)."},
		{"its master moves, and no server is master", fleet.Sentinel, func(state fleet.State) {
			r := at.Redis(state, "n1").Redis
			r.Role, r.Master, r.Link, r.Replicas = fleet.RoleReplica, at.Server("n2"), "down", nil
			state.Operations["r1"] = fleet.Operation{Kind: fleet.OperationFailover, Groups: []string{at.Group}, Node: "n1", Phase: fleet.OperationRunning, Since: state.Now}
		}, "a switchover from n1 is in progress."},
		{"it moves, and two do", fleet.Sentinel, func(state fleet.State) {
			r := at.Redis(state, "n2").Redis
			r.Role, r.Master, r.Link = fleet.RoleMaster, fleet.Addr{}, ""
			state.Operations["r1"] = fleet.Operation{Kind: fleet.OperationFailover, Groups: []string{at.Group}, Node: "n1", Phase: fleet.OperationRunning, Since: state.Now}
		}, "a switchover from n1 is in progress."},
		{"the last master is unknown", fleet.Replication, func(state fleet.State) {
			for node := range state.Reports {
				r := at.Redis(state, node).Redis
				r.Role, r.Master, r.Link, r.Replicas = fleet.RoleReplica, at.Server("n9"), "down", nil
			}
		}, "no server is master; this topology has no automatic failover: bring that server back or, if it is permanently lost, send REPLICAOF NO ONE to another server, which loses the writes that it has not received (the amount is unknown)."},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			state := at.Healthy(c.topology, 5)
			c.do(state)
			if a := assess.Group(state, at.Group); a.Reason != c.message {
				t.Errorf("%s: %s\nwant: %s", a.State, a.Reason, c.message)
			}
		})
	}
}

// TestPlannedFailover checks that a switchover is reported for 5 s, as long as the old master is
// running.
func TestPlannedFailover(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		ago   time.Duration
		ended bool
		want  bool
	}{"just begun": {0, false, true}, "almost over": {5*time.Second - 1, false, true}, "too long": {5 * time.Second, false, false}, "the old master has ended": {0, true, false}} {
		state := at.Healthy(fleet.Sentinel, 3)
		r := at.Redis(state, "n1")
		r.Redis.Role, r.Redis.Master, r.Redis.Link, r.Redis.Replicas = fleet.RoleReplica, at.Server("n2"), "down", nil
		if c.ended {
			r.State = fleet.Held
		}
		state.Operations["r1"] = fleet.Operation{Kind: fleet.OperationFailover, Groups: []string{at.Group}, Node: "n1", Phase: fleet.OperationRunning, Since: state.Now.Add(-c.ago)}
		if a := assess.Group(state, at.Group); strings.Contains(a.Reason, "a switchover from") != c.want {
			t.Errorf("%s: %s: %s", name, a.State, a.Reason)
		}
	}
}

// TestFailoverOfADrill checks that two reported masters just after a successful drill are treated
// as a switchover, not as lost writes.
func TestFailoverOfADrill(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(fleet.State, *fleet.Operation){
		"it went well":     nil,
		"it did not":       func(_ fleet.State, op *fleet.Operation) { op.Refused = true },
		"it has not begun": func(_ fleet.State, op *fleet.Operation) { op.Phase = fleet.OperationPending },
		"it was no drill":  func(_ fleet.State, op *fleet.Operation) { op.Drill = "" },
		"the new master has ended since": func(state fleet.State, _ *fleet.Operation) {
			at.Redis(state, "n1").Redis.Role, at.Redis(state, "n2").State = fleet.RoleReplica, fleet.Held
		},
	} {
		state := at.Healthy(fleet.Sentinel, 3)
		n2 := at.Redis(state, "n2").Redis
		n2.Role, n2.Master, n2.Link = fleet.RoleMaster, fleet.Addr{}, ""
		op := fleet.Operation{Kind: fleet.OperationFailover, Groups: []string{at.Group}, Node: "n1", Phase: fleet.OperationDone, Since: state.Now, Drill: "s"}
		if edit != nil {
			edit(state, &op)
		}
		state.Operations["r1"] = op
		if a := assess.Group(state, at.Group); strings.Contains(a.Reason, "a switchover from") != (edit == nil) {
			t.Errorf("%s: %s: %s", name, a.State, a.Reason)
		}
	}
}

// promoteNobody takes the master down and makes every replica ineligible for promotion.
func promoteNobody(state fleet.State) {
	at.Redis(state, "n1").State = fleet.Held
	for node := range state.Reports {
		for i := range at.SentinelOn(state, node).Sentinel.Replicas {
			at.SentinelOn(state, node).Sentinel.Replicas[i].Promotable = false
		}
	}
}

func TestWaitingInFull(t *testing.T) {
	t.Parallel()
	state := inPhase(fleet.PhaseStarting)
	at.Redis(state, "n2").State, at.Redis(state, "n2").Reason = fleet.Prepared, "the port is taken"
	at.Edit(state, "n3", func(r *fleet.ReportRecord) { r.Report.Instances = r.Report.Instances[1:] })
	want := "waiting for redis-main-6379 on n2 (the port is taken) and redis-main-6379 on n3."
	if a := assess.Group(state, at.Group); a.Reason != want {
		t.Errorf("%s: %s", a.State, a.Reason)
	}
}

// TestWaitingForOneThing checks that a reason shared by all instances is shown once.
func TestWaitingForOneThing(t *testing.T) {
	t.Parallel()
	state := inPhase(fleet.PhaseStarting)
	at.EditGroup(state, func(g *fleet.Group) { g.WhyWaiting = "the data needs more memory" })
	for _, node := range []string{"n1", "n2"} {
		at.Redis(state, node).State, at.Redis(state, node).Reason = fleet.Prepared, "the data needs more memory"
	}
	if a := assess.Group(state, at.Group); a.Reason != "no instance can start yet: the data needs more memory." {
		t.Error(a.Reason)
	}
	at.Redis(state, "n2").Reason = "the port is taken"
	want := "waiting for redis-main-6379 on n1 (the data needs more memory) and redis-main-6379 on n2 (the port is taken)."
	if a := assess.Group(state, at.Group); a.Reason != want {
		t.Error(a.Reason)
	}
	at.Redis(state, "n1").Reason = "the port is taken"
	if a := assess.Group(state, at.Group); a.Reason != "waiting for redis-main-6379 on n1 and n2 (the port is taken)." {
		t.Error(a.Reason)
	}
}

func waitForN1() *fleet.Wait {
	return &fleet.Wait{For: "n1", Copies: []fleet.CopyPosition{
		{Node: "n1", Absent: true, Term: "1.2", Offset: 900, WrittenAt: at.Now().Unix() - 5},
		{Node: "n2", Term: "1.2", Offset: 400},
		{Node: "n3"},
	}}
}

const waitsForN1 = " The group is waiting for n1, which may have newer data (n1: last seen at term 1.2, offset 900, written 5s ago; " +
	"n2: term 1.2, offset 400; n3: no known position). To continue from n2, run this there: redfleet fence redis-main-6379 --force " +
	"await-newest. That discards at least 500 bytes of writes that only n1 has."

// TestWaitIsExplainedOnlyWithoutAMaster includes a group that lost its master during bootstrap.
func TestWaitIsExplainedOnlyWithoutAMaster(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		state    fleet.State
		do       func(fleet.State)
		explains bool
	}{
		"starting":                  {inPhase(fleet.PhaseStarting), promoteNobody, true},
		"verifying":                 {inPhase(fleet.PhaseVerifying), promoteNobody, true},
		"verifying, with a master":  {inPhase(fleet.PhaseVerifying), func(fleet.State) {}, false},
		"serving":                   {at.Healthy(fleet.Sentinel, 3), func(fleet.State) {}, false},
		"the waiting agent is down": {at.Healthy(fleet.Sentinel, 3), func(state fleet.State) { promoteNobody(state); agentGone(state, "n2") }, false},
	} {
		at.Redis(c.state, "n2").Wait = waitForN1()
		c.do(c.state)
		if a := assess.Group(c.state, at.Group); strings.HasSuffix(a.Reason, waitsForN1) != c.explains {
			t.Errorf("%s: %s: %s", name, a.State, a.Reason)
		}
	}
}

func TestWaitOfEachShardIsExplained(t *testing.T) {
	t.Parallel()
	state := at.HealthyCluster(3, 3, 1)
	for _, shard := range []int{1, 2} {
		at.StopMember(state, at.ShardMember(state, shard, 0))
		at.At(state, at.ShardMember(state, shard, 1)).Wait = waitForN1()
	}
	a := assess.Group(state, at.Group)
	if !strings.Contains(a.Reason, " Shard 1 is waiting for n1") || !strings.Contains(a.Reason, " Shard 2 is waiting for n1") {
		t.Errorf("%s: %s", a.State, a.Reason)
	}
}

// TestAddresses checks that an instance without a goal takes its address from its report or, before
// installation, from its node.
func TestAddresses(t *testing.T) {
	t.Parallel()
	own := fleet.Addr{Host: "192.168.0.1", Port: 7000}
	for _, c := range []struct {
		name string
		inst fleet.Addr
		node string
		want fleet.Addr
	}{
		{"the instance's own", own, "10.0.0.2", own},
		{"the instance's own, of a node without an address", own, "", own},
		{"the node's", fleet.Addr{}, "10.0.0.2", at.Server("n2")},
		{"none is known", fleet.Addr{}, "", fleet.Addr{}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			state := at.Healthy(fleet.Replication, 2)
			state.Goals = nil
			at.Redis(state, "n2").Addr = c.inst
			at.Edit(state, "n2", func(r *fleet.ReportRecord) { r.Report.Address = c.node })
			if got := assess.Group(state, at.Group).Replicas[0].Addr; got != c.want {
				t.Errorf("the address is %v, want %v", got, c.want)
			}
		})
	}
}
