package scaling_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/internal/fleet"
)

const onSix = " with 1 replica each, on n1, n2, n3, n4, n5, n6"

// moving returns a cluster running the first job of a scale-out from three shards to four.
func moving(t *testing.T) *fixture {
	f := newFixture(t, 6, 3, 1)
	f.scale("a", 4)
	f.is("a", "joining: waiting for n4:6380 to start")
	f.follow()
	f.is("a", "moving: 0 of 4096 slots [move]")
	return f
}

func TestScaleOut(t *testing.T) {
	f := moving(t)
	f.end("", fleet.SlotProgress{Slots: 100, Of: 4096, Keys: 50, KeysOf: 900, Bytes: 3 << 19, Took: 1, Left: fleet.Duration(61400 * time.Millisecond)})
	f.edit("a", func(op *fleet.Operation) { op.Paused = "kim" })
	f.is("a", "moving: paused by kim")
	f.edit("a", func(op *fleet.Operation) { op.Paused = "" })
	f.is("a", "moving: 100 of 4096 slots, 50 of 900 keys, 1.5 MiB, about 1m1s left [move]")
	if c := f.job.For.Cluster; c.Round != 1 || c.Progress.Slots != 100 {
		t.Errorf("the next job is for %+v", c)
	}
	f.endMoves()
	f.is("a", "done: cluster main has 4 shards"+onSix+"; 4096 slots moved in 2s (keys: 7)")
	f.reportsAll("scaling cluster main to 4 shards"+onSix, "change of group main completed (operation a)")
	if op := f.state.Operations["a"]; op.Refused || at.Layout(f.state).Request != "a" || scaling.Kinds().Describe(op) != "scaling of cluster main" {
		t.Errorf("%+v", op)
	}
}

func TestJoiningWaits(t *testing.T) {
	for want, harm := range map[string]func(*fixture){
		"waiting for n5:6380 to start: no disk": func(f *fixture) {
			at.StopMember(f.state, at.ShardMember(f.state, 4, 1))
			at.At(f.state, at.ShardMember(f.state, 4, 1)).Reason = "no disk"
		},
		"waiting for n6:6379 to start: its node is not reporting; if it is permanently lost, run redfleet node remove n6": func(f *fixture) {
			at.KillNode(f.state, "n6")
			f.silence("n6")
			at.At(f.state, at.ShardMember(f.state, 3, 1)).Reason = "of long ago"
		},
		"waiting for the agent on n2 to receive its goal": func(f *fixture) {
			f.report("n2", func(r *fleet.Report) { r.Epoch-- })
			f.reports(2, 0).Missing = []string{at.ShardMember(f.state, 1, 0).ID}
		},
		"waiting for the agent on n1 to receive its goal":                        func(f *fixture) { at.Layout(f.state).Change++ },
		"waiting for n2:6379 to reach n1:6379 on the cluster bus (port + 10000)": func(f *fixture) { f.reports(2, 0).Missing = []string{at.ShardMember(f.state, 1, 0).ID} },
		"waiting for n2:6379 to reach n5:6380 on the cluster bus (port + 10000)": func(f *fixture) {
			f.reports(2, 0).Unreached, f.reports(2, 0).OK = []string{at.ShardMember(f.state, 4, 1).ID}, false
		},
		"waiting for n5:6380 to accept commands":                 func(f *fixture) { f.reports(4, 1).OK, f.reports(4, 1).Follows = false, "" },
		"waiting for n5:6380 to sync with the master of shard 4": func(f *fixture) { at.At(f.state, at.ShardMember(f.state, 4, 1)).Redis.Link = "down" },
		"n2:6379 has open slots 7":                               func(f *fixture) { f.reports(2, 0).Open = slotsOf("7") },
		"the masters disagree on slot ownership":                 func(f *fixture) { f.reports(2, 0).Map = "other" },
		"no running master owns slots 5461":                      func(f *fixture) { f.reports(2, 0).Slots = slotsOf("5462-10921") },
	} {
		f := newFixture(t, 6, 3, 1)
		f.scale("a", 4)
		f.step()
		f.follow()
		f.reports(4, 0).Map = "of one without slots"
		harm(f)
		f.is("a", "joining: "+want)
	}
}

func TestScaleHaltsWhenAnInstanceDoesNotStart(t *testing.T) {
	failure := fleet.Failure{Action: "start-redis", Error: "no space left"}
	for name, c := range map[string]struct {
		reason            string
		failure           fleet.Failure
		up, silent, halts bool
	}{
		"it exits at each start": {reason: fleet.EndsAtStart, halts: true},
		"the agent fails":        {failure: failure, halts: true},
		"it is loading":          {reason: "it is loading its data"},
		"it runs":                {failure: failure, up: true},
		"the report is outdated": {failure: failure, silent: true},
	} {
		f := newFixture(t, 6, 3, 1)
		f.scale("a", 4)
		f.step()
		since := func(d time.Duration) bool {
			f.edit("a", func(op *fleet.Operation) { op.Since = f.state.Now.Add(-d) })
			f.is("a", "joining: …")
			return f.state.Operations["a"].Halted
		}
		unreported := since(time.Hour)
		f.follow()
		member := at.ShardMember(f.state, 4, 1)
		if f.reports(4, 1).OK = false; !c.up {
			at.StopMember(f.state, member)
		}
		if c.silent {
			f.silence(member.Node)
		}
		at.At(f.state, member).Reason, at.At(f.state, member).Failure = c.reason, c.failure
		if unreported || since(2*time.Minute-1) || since(2*time.Minute) != c.halts {
			t.Errorf("%s: %+v", name, f.state.Operations["a"])
		}
	}
}

func TestJobsThatFail(t *testing.T) {
	f := moving(t)
	f.end("n1 is silent", fleet.SlotProgress{Slots: 1, Of: 4096})
	f.is("a", "moving: n1 is silent (attempt 1 of 300)")
	f.later(time.Second - 1)
	f.is("a", "moving: n1 is silent (attempt 1 of 300)")
	f.later(1)
	f.is("a", "moving: n1 is silent (attempt 1 of 300) [move]")
	f.end("n1 is silent", fleet.SlotProgress{})
	f.is("a", "moving: n1 is silent (attempt 2 of 300)")
	f.later(-time.Minute)
	f.is("a", "moving: n1 is silent (attempt 2 of 300) [move]")
	f.end("cannot be moved: a key", nil)
	f.is("a", "moving: halted: cannot be moved: a key; then run redfleet operations resume a, or scale back to the previous size")
	f.edit("a", func(op *fleet.Operation) { op.Halted = false })
	f.is("a", "moving: 1 of 4096 slots [move]")
	f.end("n1 is silent", nil)
	f.step()
	f.later(time.Second)
	f.step()
	f.end("", fleet.SlotProgress{Slots: 2, Of: 4096, Keys: 9, KeysOf: 5, Took: 1, Left: 1})
	f.is("a", "moving: 2 of 4096 slots, 9 of 9 keys, 0.0 MiB, about 1s left [move]")
}

func TestReportsHaveToShowTheMoves(t *testing.T) {
	const waits = "moving: 4096 of 4096 slots; waiting for all masters to confirm"
	f := moving(t)
	f.end("", fleet.SlotProgress{Slots: 4096, Of: 4096})
	f.is("a", waits)
	f.later(10*time.Second - 1)
	f.is("a", waits)
	f.later(1)
	f.is("a", "moving: 4096 of 4096 slots [move]")
	f.end("n1 is silent", nil)
	f.showMoves()
	f.reports(1, 0).Map = "other"
	f.is("a", waits)
	f.reports(1, 0).Map = f.reports(2, 0).Map
	if f.is("a", "done: cluster main has…"); f.state.Operations["a"].Cluster.Failures != 0 {
		t.Error("the failures of one phase count in the next")
	}
}

func TestScaleIn(t *testing.T) {
	f := newFixture(t, 6, 4, 1)
	for i := range 63 {
		at.Layout(f.state).Retired = append(at.Layout(f.state).Retired, fmt.Sprint(i))
	}
	f.scale("a", 3)
	f.step()
	f.follow()
	f.is("a", "moving: 0 of 4096 slots [move]")
	f.endMoves()
	f.is("a", "parting: departing instances are redirecting their remaining clients")
	f.later(10*time.Second - 1)
	f.is("a", "parting: departing instances are redirecting their remaining clients")
	f.later(1)
	f.is("a", "parting: verifying that the departing shards are empty [prove-empty]")
	f.end("it has keys", fleet.SlotProgress{Of: 1})
	f.is("a", "parting: it has keys (attempt 1 of 300)")
	at.MoveSlots(f.state, slotsOf("5"), 4)
	f.is("a", "moving: 0 of 1 slots [move]")
	f.endMoves()
	f.is("a", "parting: departing instances are redirecting their remaining clients")
	f.later(10*time.Second - 1)
	f.is("a", "parting: departing instances are redirecting their remaining clients")
	f.later(1)
	f.is("a", "parting: verifying that the departing shards are empty [prove-empty]")
	left, before := at.Layout(f.state).Shards[3].Members, at.Layout(f.state).Change
	f.end("", nil)
	f.is("a", "parting: waiting for n1:6379 to forget the removed instances")
	l := at.Layout(f.state)
	if len(l.Shards) != 3 || l.Numbered != 4 || l.Change != before+1 || len(l.Retired) != 64 || l.Retired[0] != "1" || l.Retired[63] != left[1].ID {
		t.Fatalf("%+v", l)
	}
	stays := *at.At(f.state, left[0])
	f.follow()
	f.report(left[0].Node, func(r *fleet.Report) {
		r.Instances = append(r.Instances, fleet.InstanceReport{GroupID: at.GroupID}, fleet.InstanceReport{GroupID: at.GroupID, Redis: &fleet.RedisReport{}}, stays)
	})
	at.ClusterReport(f.state, left[0]).Strangers = []string{left[1].ID}
	f.is("a", "parting: waiting for "+left[0].Name()+" to stop")
	at.At(f.state, left[0]).GroupID = "another"
	f.reports(2, 0).Strangers, f.reports(3, 0).Strangers = []string{left[1].ID}, []string{"no business of it"}
	f.is("a", "parting: waiting for n2:6379 to forget the removed instances")
	f.silence("n2")
	f.is("a", "done: cluster main has 3 shards"+onSix+"; 1 slot moved in 2s (keys: 7)")
	if want := "removed from the cluster: " + left[0].Name() + " and " + left[1].Name(); !slices.Contains(f.messages, want) {
		t.Error(f.messages)
	}
}

func TestMastersLeaveByFailover(t *testing.T) {
	for successor, edit := range map[string]func(*fixture){
		"n4": func(*fixture) {},
		"n2": func(f *fixture) { f.reports(1, 2).Stood = true },
	} {
		f := newFixture(t, 4, 3, 1)
		l := at.Layout(f.state)
		l.Shards[0].Members = []fleet.ShardMember{l.Shards[0].Members[0], {Node: "n2", Port: 7000, ID: "x"}, {Node: "n4", Port: 7000, ID: "y"}}
		l.Shards[0].Members[0].Leaves = true
		l.Shards = append(l.Shards, fleet.Shard{Number: 4, Members: []fleet.ShardMember{{Node: "n4", Port: 7001, ID: "z"}}})
		f.follow()
		edit(f)
		f.ask("a", fleet.OperationScale, fleet.ClusterOperation{})
		f.edit("a", func(op *fleet.Operation) { op.Phase = fleet.OperationRemoving })
		for _, recent := range []*bool{&f.reports(1, 0).Replaced, &f.reports(1, 1).Stood} {
			was, unchanged := *recent, f.reports(1, 2).Stood
			*recent, f.reports(1, 2).Stood = true, true
			f.is("a", "parting: shard 1 failed over recently, and the engine does not allow another election yet")
			*recent, f.reports(1, 2).Stood = was, unchanged
		}
		message := "parting: " + successor + ":7000 is taking over from n1:6379 as master of shard 1"
		f.is("a", message+" [failover "+successor+":7000]")
		f.end("", nil)
		f.is("a", message)
		at.MoveMaster(f.state, at.ShardMember(f.state, 1, 2))
		f.reports(1, 1).OK = false
		f.is("a", "parting: waiting for n2:7000 to accept commands")
		f.reports(1, 1).OK = true
		f.later(10 * time.Second)
		f.step()
		f.follow()
		if f.is("a", "done: cluster main has 4 shards with 1 replica each, on n1, n2, n3, n4"); len(at.Layout(f.state).Shards[0].Members) != 2 || at.Layout(f.state).Numbered != 0 {
			t.Errorf("%+v", at.Layout(f.state))
		}
	}
}

func TestADeadMachineIsReplacedAndNoSlotMoves(t *testing.T) {
	f := newFixture(t, 6, 3, 1)
	at.MoveSlots(f.state, slotsOf("0-999"), 2)
	at.AddNode(f.state, "n7")
	at.KillNode(f.state, "n6")
	f.silence("n6")
	f.scale("a", 3, "n1", "n2", "n3", "n4", "n5", "n7")
	f.is("a", "joining: waiting for n7:6379 to start")
	f.follow()
	f.is("a", "parting: waiting for n1:6379 to forget the removed instances")
	f.follow()
	f.is("a", "done: cluster main has 3 shards with 1 replica each, on n1, n2, n3, n4, n5, n7")
}

// TestANewShardLosesItsMaster checks that a newer scale operation can remove the dead node or its
// shard.
func TestANewShardLosesItsMaster(t *testing.T) {
	for shards, want := range map[int]string{4: "moving: 0 of 4096 slots [move]", 3: "done: cluster main has…"} {
		f := newFixture(t, 6, 3, 1)
		at.AddNode(f.state, "n7")
		f.scale("a", 4, "n7", "n1", "n2", "n3", "n4", "n5", "n6")
		f.step()
		f.follow()
		dead := at.ShardMember(f.state, 4, 0)
		at.StopMember(f.state, dead)
		f.is("a", "joining: waiting for n7:6379 to start")
		f.scale("b", shards, "n1", "n2", "n3", "n4", "n5", "n6")
		f.reports(1, 0).Open = slotsOf("1")
		f.is("a", "done: operation b took over")
		f.follow()
		for n := range at.Layout(f.state).Shards[3].Members[1:] {
			at.At(f.state, at.ShardMember(f.state, 4, n+1)).Redis.Role = fleet.RoleReplica
		}
		if f.is("b", "joining: …"); !f.state.Operations["a"].Refused || at.ShardMember(f.state, 4, 0).ID != dead.ID {
			t.Fatal("it was taken out while it may have keys of an open slot")
		}
		f.reports(1, 0).Open = nil
		if f.is("b", map[int]string{4: "joining: waiting…", 3: "parting: waiting…"}[shards]); !slices.Contains(at.Layout(f.state).Retired, dead.ID) {
			t.Fatal("it is still there")
		}
		if shards == 4 {
			at.At(f.state, at.ShardMember(f.state, 4, 0)).Redis.Role = fleet.RoleMaster
		}
		if f.follow(); shards == 4 { // the shard's next master shares n1 with the master of shard 1
			f.is("s2", "begun:  [failover n4:6379]")
			f.end("", nil)
			at.MoveMaster(f.state, at.ShardMember(f.state, 1, 1))
		}
		f.is("b", want)
	}
}

func TestTakingOver(t *testing.T) {
	f := moving(t)
	f.scale("b", 4)
	f.is("b", "made:  [move]")
	at.MoveSlots(f.state, slotsOf("0-95"), 4)
	f.end("cannot be moved: a key", nil)
	f.is("a", "done: operation b took over")
	f.follow()
	f.is("b", "moving: 0 of 4000 slots [move]")
}

// TestTakingOverPastAnother checks that a takeover skips an intervening operation, which may itself
// be waiting for the older one.
func TestTakingOverPastAnother(t *testing.T) {
	f := newFixture(t, 6, 3, 1)
	f.scale("a", 4)
	f.step()
	f.ask("b", fleet.OperationReshard, fleet.ClusterOperation{})
	f.scale("c", 2)
	f.is("a", "joining: waiting for n4:6380 to start")
	f.spec().Shards = 3
	f.edit("c", func(op *fleet.Operation) { op.Paused = "kim" })
	f.is("a", "joining: waiting for n4:6380 to start")
	f.edit("c", func(op *fleet.Operation) { op.Paused, op.Groups = "", []string{"other"} })
	f.is("c", `done: the fleet has no group "other"`)
	f.scale("d", 3)
	f.is("a", "done: operation d took over")
	f.is("b", "made: waiting for d…")
}

func TestItWaitsToBegin(t *testing.T) {
	f := newFixture(t, 6, 3, 1)
	f.scale("a", 4, "n1", "n2", "n3", "n9")
	f.is("a", "made: no agent is reporting from n9…")
	op, spec, err := func() (fleet.Operation, fleet.SpecRecord, error) {
		op := f.state.Operations["a"]
		op.Before = newFixture(t, 6, 3, 1).state.Spec.Spec.Groups
		return scaling.Kinds().Abort(f.state, op, "kim")
	}()
	if g := spec.Spec.Groups[0]; err != nil || !op.Refused || g.Shards != 3 || len(g.Nodes) != 6 {
		t.Errorf("%+v, %v", g, err)
	}
	f.spec().Topology = fleet.Sentinel
	if f.is("a", "done: group main is not a cluster…"); !f.state.Operations["a"].Refused {
		t.Error("it is not refused")
	}
}

func TestAShardWithoutSlotsIsTakenOut(t *testing.T) {
	f := newFixture(t, 8, 4, 1)
	f.empty(2)
	f.spec().Shards = 3
	f.ask("a", fleet.OperationScale, fleet.ClusterOperation{Shards: []int{2}})
	f.step()
	f.follow()
	f.is("a", "parting: verifying that the departing shards are empty [prove-empty]")
	f.end("", nil)
	f.step()
	f.follow()
	if f.is("a", "done: cluster main has…"); at.Layout(f.state).Shards[1].Number != 3 {
		t.Errorf("%+v", at.Layout(f.state))
	}
}

func TestMoveSlots(t *testing.T) {
	moves := fleet.ClusterOperation{Moves: []fleet.SlotMove{{Slots: slotsOf("0-9"), From: 1, To: 2}, {Slots: slotsOf("16383"), From: 3, To: 2}}}
	f := newFixture(t, 6, 3, 1)
	f.ask("a", fleet.OperationReshard, moves)
	f.reports(1, 0).Open = slotsOf("1")
	f.is("a", "made: n1:6379 has open slots 1")
	if _, _, err := scaling.Kinds().Abort(f.state, f.state.Operations["a"], "kim"); err != nil || scaling.Kinds().Describe(f.state.Operations["a"]) != "resharding of cluster main (11 slots)" {
		t.Error(err)
	}
	f.reports(1, 0).Open = nil
	f.is("a", "moving: 0 of 11 slots [move]")
	f.end("n1 is silent", nil)
	f.is("a", "moving: n1 is silent (attempt 1 of 300)")
	f.later(time.Second)
	f.step()
	f.end("cannot be moved: a key", nil)
	at.MoveSlots(f.state, slotsOf("0-3"), 2)
	f.is("a", "moving: halted: cannot be moved: a key; then run redfleet operations resume a, or start another move…")
	f.ask("b", fleet.OperationReshard, moves)
	f.showMoves()
	f.is("a", "done: operation b took over [move]")
	f.endMoves()
	f.is("b", "done: cluster main has the requested slot assignment; 11 slots moved in 2s (keys: 7)")
	at.MoveSlots(f.state, slotsOf("3"), 3)
	f.ask("c", fleet.OperationReshard, moves)
	if f.is("c", "done: slots 3 have changed owner; run the command again"); !f.state.Operations["c"].Refused {
		t.Error("it is not refused")
	}
}

func TestMovesThatAreStuckGiveWay(t *testing.T) {
	const gave = "done: made no progress and was superseded by operation b"
	moves := fleet.ClusterOperation{Moves: []fleet.SlotMove{{Slots: slotsOf("0-9"), From: 1, To: 2}}}
	f := newFixture(t, 6, 3, 1)
	f.ask("a", fleet.OperationReshard, moves)
	f.scale("b", 4)
	f.is("a", "moving: 0 of 10 slots [move]")
	f.reports(1, 0).Open = slotsOf("1")
	f.end("", nil)
	f.is("a", "moving: 0 of 10 slots [move]")
	f.end("n2 is silent", nil)
	if f.is("a", gave); !f.state.Operations["a"].Refused {
		t.Error("it is not refused")
	}

	f = newFixture(t, 6, 3, 1)
	f.reports(1, 0).Open = slotsOf("1")
	f.ask("0", fleet.OperationScale, fleet.ClusterOperation{})
	f.edit("0", func(op *fleet.Operation) { op.Phase, op.Halted = fleet.OperationMoving, true })
	f.ask("a", fleet.OperationReshard, moves)
	f.is("a", "made: n1:6379 has open slots 1")
	f.scale("b", 4)
	f.is("a", gave)
}
