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
func moving(t *testing.T) *town {
	to := newTown(t, 6, 3, 1)
	to.scale("a", 4)
	to.is("a", "joining: waiting for n4:6380 to start")
	to.follow()
	to.is("a", "moving: 0 of 4096 slots [move]")
	return to
}

func TestScaleOut(t *testing.T) {
	to := moving(t)
	to.end("", fleet.SlotProgress{Slots: 100, Of: 4096, Keys: 50, KeysOf: 900, Bytes: 3 << 19, Took: 1, Left: fleet.Duration(61400 * time.Millisecond)})
	to.edit("a", func(r *fleet.Operation) { r.Paused = "kim" })
	to.is("a", "moving: paused by kim")
	to.edit("a", func(r *fleet.Operation) { r.Paused = "" })
	to.is("a", "moving: 100 of 4096 slots, 50 of 900 keys, 1.5 MiB, about 1m1s left [move]")
	if c := to.job.For.Cluster; c.Round != 1 || c.Progress.Slots != 100 {
		t.Errorf("the next job is for %+v", c)
	}
	to.endMoves()
	to.is("a", "done: cluster main has 4 shards"+onSix+"; 4096 slots moved in 2s (keys: 7)")
	to.tells("scaling cluster main to 4 shards"+onSix, "change of group main completed (operation a)")
	if r := to.w.Requests["a"]; r.Refused || at.Layout(to.w).Request != "a" || scaling.Kinds().Words(r) != "scaling of cluster main" {
		t.Errorf("%+v", r)
	}
}

func TestJoiningWaits(t *testing.T) {
	for want, harm := range map[string]func(*town){
		"waiting for n5:6380 to start: no disk": func(to *town) {
			at.StopSeat(to.w, at.Seat(to.w, 4, 1))
			at.At(to.w, at.Seat(to.w, 4, 1)).Reason = "no disk"
		},
		"waiting for n6:6379 to start: its node is not reporting; if it is permanently lost, run redfleet node remove n6": func(to *town) {
			at.KillNode(to.w, "n6")
			to.silence("n6")
			at.At(to.w, at.Seat(to.w, 3, 1)).Reason = "of long ago"
		},
		"waiting for the agent on n2 to receive its goal": func(to *town) {
			to.report("n2", func(r *fleet.Report) { r.Epoch-- })
			to.says(2, 0).Missing = []string{at.Seat(to.w, 1, 0).ID}
		},
		"waiting for the agent on n1 to receive its goal":                        func(to *town) { at.Layout(to.w).Change++ },
		"waiting for n2:6379 to reach n1:6379 on the cluster bus (port + 10000)": func(to *town) { to.says(2, 0).Missing = []string{at.Seat(to.w, 1, 0).ID} },
		"waiting for n2:6379 to reach n5:6380 on the cluster bus (port + 10000)": func(to *town) { to.says(2, 0).Unreached, to.says(2, 0).OK = []string{at.Seat(to.w, 4, 1).ID}, false },
		"waiting for n5:6380 to accept commands":                                 func(to *town) { to.says(4, 1).OK, to.says(4, 1).Follows = false, "" },
		"waiting for n5:6380 to sync with the master of shard 4":                 func(to *town) { at.At(to.w, at.Seat(to.w, 4, 1)).Redis.Link = "down" },
		"n2:6379 has open slots 7":                                               func(to *town) { to.says(2, 0).Open = slotsOf("7") },
		"the masters disagree on slot ownership":                                 func(to *town) { to.says(2, 0).Map = "other" },
		"no running master owns slots 5461":                                      func(to *town) { to.says(2, 0).Slots = slotsOf("5462-10921") },
	} {
		to := newTown(t, 6, 3, 1)
		to.scale("a", 4)
		to.step()
		to.follow()
		to.says(4, 0).Map = "of one without slots"
		harm(to)
		to.is("a", "joining: "+want)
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
		to := newTown(t, 6, 3, 1)
		to.scale("a", 4)
		to.step()
		since := func(d time.Duration) bool {
			to.edit("a", func(r *fleet.Operation) { r.Since = to.w.Now.Add(-d) })
			to.is("a", "joining: …")
			return to.w.Requests["a"].Halted
		}
		unreported := since(time.Hour)
		to.follow()
		seat := at.Seat(to.w, 4, 1)
		if to.says(4, 1).OK = false; !c.up {
			at.StopSeat(to.w, seat)
		}
		if c.silent {
			to.silence(seat.Node)
		}
		at.At(to.w, seat).Reason, at.At(to.w, seat).Failure = c.reason, c.failure
		if unreported || since(2*time.Minute-1) || since(2*time.Minute) != c.halts {
			t.Errorf("%s: %+v", name, to.w.Requests["a"])
		}
	}
}

func TestJobsThatFail(t *testing.T) {
	to := moving(t)
	to.end("n1 is silent", fleet.SlotProgress{Slots: 1, Of: 4096})
	to.is("a", "moving: n1 is silent (attempt 1 of 300)")
	to.later(time.Second - 1)
	to.is("a", "moving: n1 is silent (attempt 1 of 300)")
	to.later(1)
	to.is("a", "moving: n1 is silent (attempt 1 of 300) [move]")
	to.end("n1 is silent", fleet.SlotProgress{})
	to.is("a", "moving: n1 is silent (attempt 2 of 300)")
	to.later(-time.Minute)
	to.is("a", "moving: n1 is silent (attempt 2 of 300) [move]")
	to.end("cannot be moved: a key", nil)
	to.is("a", "moving: halted: cannot be moved: a key; then run redfleet operations resume a, or scale back to the previous size")
	to.edit("a", func(r *fleet.Operation) { r.Halted = false })
	to.is("a", "moving: 1 of 4096 slots [move]")
	to.end("n1 is silent", nil)
	to.step()
	to.later(time.Second)
	to.step()
	to.end("", fleet.SlotProgress{Slots: 2, Of: 4096, Keys: 9, KeysOf: 5, Took: 1, Left: 1})
	to.is("a", "moving: 2 of 4096 slots, 9 of 9 keys, 0.0 MiB, about 1s left [move]")
}

func TestReportsHaveToShowTheMoves(t *testing.T) {
	const waits = "moving: 4096 of 4096 slots; waiting for all masters to confirm"
	to := moving(t)
	to.end("", fleet.SlotProgress{Slots: 4096, Of: 4096})
	to.is("a", waits)
	to.later(10*time.Second - 1)
	to.is("a", waits)
	to.later(1)
	to.is("a", "moving: 4096 of 4096 slots [move]")
	to.end("n1 is silent", nil)
	to.showMoves()
	to.says(1, 0).Map = "other"
	to.is("a", waits)
	to.says(1, 0).Map = to.says(2, 0).Map
	if to.is("a", "done: cluster main has…"); to.w.Requests["a"].Cluster.Failures != 0 {
		t.Error("the failures of one phase count in the next")
	}
}

func TestScaleIn(t *testing.T) {
	to := newTown(t, 6, 4, 1)
	for i := range 63 {
		at.Layout(to.w).Retired = append(at.Layout(to.w).Retired, fmt.Sprint(i))
	}
	to.scale("a", 3)
	to.step()
	to.follow()
	to.is("a", "moving: 0 of 4096 slots [move]")
	to.endMoves()
	to.is("a", "parting: departing instances are redirecting their remaining clients")
	to.later(10*time.Second - 1)
	to.is("a", "parting: departing instances are redirecting their remaining clients")
	to.later(1)
	to.is("a", "parting: verifying that the departing shards are empty [prove-empty]")
	to.end("it has keys", fleet.SlotProgress{Of: 1})
	to.is("a", "parting: it has keys (attempt 1 of 300)")
	at.MoveSlots(to.w, slotsOf("5"), 4)
	to.is("a", "moving: 0 of 1 slots [move]")
	to.endMoves()
	to.is("a", "parting: departing instances are redirecting their remaining clients")
	to.later(10*time.Second - 1)
	to.is("a", "parting: departing instances are redirecting their remaining clients")
	to.later(1)
	to.is("a", "parting: verifying that the departing shards are empty [prove-empty]")
	left, before := at.Layout(to.w).Shards[3].Seats, at.Layout(to.w).Change
	to.end("", nil)
	to.is("a", "parting: waiting for n1:6379 to forget the removed instances")
	l := at.Layout(to.w)
	if len(l.Shards) != 3 || l.Numbered != 4 || l.Change != before+1 || len(l.Retired) != 64 || l.Retired[0] != "1" || l.Retired[63] != left[1].ID {
		t.Fatalf("%+v", l)
	}
	stays := *at.At(to.w, left[0])
	to.follow()
	to.report(left[0].Node, func(r *fleet.Report) {
		r.Instances = append(r.Instances, fleet.InstanceReport{GroupID: at.GroupID}, fleet.InstanceReport{GroupID: at.GroupID, Redis: &fleet.RedisReport{}}, stays)
	})
	at.Says(to.w, left[0]).Strangers = []string{left[1].ID}
	to.is("a", "parting: waiting for "+left[0].Name()+" to stop")
	at.At(to.w, left[0]).GroupID = "another"
	to.says(2, 0).Strangers, to.says(3, 0).Strangers = []string{left[1].ID}, []string{"no business of it"}
	to.is("a", "parting: waiting for n2:6379 to forget the removed instances")
	to.silence("n2")
	to.is("a", "done: cluster main has 3 shards"+onSix+"; 1 slot moved in 2s (keys: 7)")
	if want := "removed from the cluster: " + left[0].Name() + " and " + left[1].Name(); !slices.Contains(to.told, want) {
		t.Error(to.told)
	}
}

func TestMastersLeaveByFailover(t *testing.T) {
	for heir, edit := range map[string]func(*town){
		"n4": func(*town) {},
		"n2": func(to *town) { to.says(1, 2).Stood = true },
	} {
		to := newTown(t, 4, 3, 1)
		l := at.Layout(to.w)
		l.Shards[0].Seats = []fleet.ShardMember{l.Shards[0].Seats[0], {Node: "n2", Port: 7000, ID: "x"}, {Node: "n4", Port: 7000, ID: "y"}}
		l.Shards[0].Seats[0].Leaves = true
		l.Shards = append(l.Shards, fleet.Shard{Number: 4, Seats: []fleet.ShardMember{{Node: "n4", Port: 7001, ID: "z"}}})
		to.follow()
		edit(to)
		to.ask("a", fleet.OperationScale, fleet.ClusterOperation{})
		to.edit("a", func(r *fleet.Operation) { r.Phase = fleet.OperationRemoving })
		for _, recent := range []*bool{&to.says(1, 0).Replaced, &to.says(1, 1).Stood} {
			was, stood := *recent, to.says(1, 2).Stood
			*recent, to.says(1, 2).Stood = true, true
			to.is("a", "parting: shard 1 failed over recently, and the engine does not allow another election yet")
			*recent, to.says(1, 2).Stood = was, stood
		}
		says := "parting: " + heir + ":7000 is taking over from n1:6379 as master of shard 1"
		to.is("a", says+" [failover "+heir+":7000]")
		to.end("", nil)
		to.is("a", says)
		at.MoveMaster(to.w, at.Seat(to.w, 1, 2))
		to.says(1, 1).OK = false
		to.is("a", "parting: waiting for n2:7000 to accept commands")
		to.says(1, 1).OK = true
		to.later(10 * time.Second)
		to.step()
		to.follow()
		if to.is("a", "done: cluster main has 4 shards with 1 replica each, on n1, n2, n3, n4"); len(at.Layout(to.w).Shards[0].Seats) != 2 || at.Layout(to.w).Numbered != 0 {
			t.Errorf("%+v", at.Layout(to.w))
		}
	}
}

func TestADeadMachineIsReplacedAndNoSlotMoves(t *testing.T) {
	to := newTown(t, 6, 3, 1)
	at.MoveSlots(to.w, slotsOf("0-999"), 2)
	at.AddNode(to.w, "n7")
	at.KillNode(to.w, "n6")
	to.silence("n6")
	to.scale("a", 3, "n1", "n2", "n3", "n4", "n5", "n7")
	to.is("a", "joining: waiting for n7:6379 to start")
	to.follow()
	to.is("a", "parting: waiting for n1:6379 to forget the removed instances")
	to.follow()
	to.is("a", "done: cluster main has 3 shards with 1 replica each, on n1, n2, n3, n4, n5, n7")
}

// TestANewShardLosesItsMaster checks that a newer scale operation can remove the dead node or its
// shard.
func TestANewShardLosesItsMaster(t *testing.T) {
	for shards, want := range map[int]string{4: "moving: 0 of 4096 slots [move]", 3: "done: cluster main has…"} {
		to := newTown(t, 6, 3, 1)
		at.AddNode(to.w, "n7")
		to.scale("a", 4, "n7", "n1", "n2", "n3", "n4", "n5", "n6")
		to.step()
		to.follow()
		dead := at.Seat(to.w, 4, 0)
		at.StopSeat(to.w, dead)
		to.is("a", "joining: waiting for n7:6379 to start")
		to.scale("b", shards, "n1", "n2", "n3", "n4", "n5", "n6")
		to.says(1, 0).Open = slotsOf("1")
		to.is("a", "done: operation b took over")
		to.follow()
		for n := range at.Layout(to.w).Shards[3].Seats[1:] {
			at.At(to.w, at.Seat(to.w, 4, n+1)).Redis.Role = fleet.RoleReplica
		}
		if to.is("b", "joining: …"); !to.w.Requests["a"].Refused || at.Seat(to.w, 4, 0).ID != dead.ID {
			t.Fatal("it was taken out while it may have keys of an open slot")
		}
		to.says(1, 0).Open = nil
		if to.is("b", map[int]string{4: "joining: waiting…", 3: "parting: waiting…"}[shards]); !slices.Contains(at.Layout(to.w).Retired, dead.ID) {
			t.Fatal("it is still there")
		}
		if shards == 4 {
			at.At(to.w, at.Seat(to.w, 4, 0)).Redis.Role = fleet.RoleMaster
		}
		if to.follow(); shards == 4 { // the shard's next master shares n1 with the master of shard 1
			to.is("s2", "begun:  [failover n4:6379]")
			to.end("", nil)
			at.MoveMaster(to.w, at.Seat(to.w, 1, 1))
		}
		to.is("b", want)
	}
}

func TestTakingOver(t *testing.T) {
	to := moving(t)
	to.scale("b", 4)
	to.is("b", "made:  [move]")
	at.MoveSlots(to.w, slotsOf("0-95"), 4)
	to.end("cannot be moved: a key", nil)
	to.is("a", "done: operation b took over")
	to.follow()
	to.is("b", "moving: 0 of 4000 slots [move]")
}

// TestTakingOverPastAnother checks that a takeover skips an intervening operation, which may itself
// be waiting for the older one.
func TestTakingOverPastAnother(t *testing.T) {
	to := newTown(t, 6, 3, 1)
	to.scale("a", 4)
	to.step()
	to.ask("b", fleet.OperationReshard, fleet.ClusterOperation{})
	to.scale("c", 2)
	to.is("a", "joining: waiting for n4:6380 to start")
	to.spec().Shards = 3
	to.edit("c", func(r *fleet.Operation) { r.Paused = "kim" })
	to.is("a", "joining: waiting for n4:6380 to start")
	to.edit("c", func(r *fleet.Operation) { r.Paused, r.Groups = "", []string{"other"} })
	to.is("c", `done: the fleet has no group "other"`)
	to.scale("d", 3)
	to.is("a", "done: operation d took over")
	to.is("b", "made: waiting for d…")
}

func TestItWaitsToBegin(t *testing.T) {
	to := newTown(t, 6, 3, 1)
	to.scale("a", 4, "n1", "n2", "n3", "n9")
	to.is("a", "made: no agent is reporting from n9…")
	r, spec, err := func() (fleet.Operation, fleet.SpecRecord, error) {
		r := to.w.Requests["a"]
		r.Before = newTown(t, 6, 3, 1).w.Spec.Spec.Groups
		return scaling.Kinds().Abort(to.w, r, "kim")
	}()
	if g := spec.Spec.Groups[0]; err != nil || !r.Refused || g.Shards != 3 || len(g.Nodes) != 6 {
		t.Errorf("%+v, %v", g, err)
	}
	to.spec().Topology = fleet.Sentinel
	if to.is("a", "done: group main is not a cluster…"); !to.w.Requests["a"].Refused {
		t.Error("it is not refused")
	}
}

func TestAShardWithoutSlotsIsTakenOut(t *testing.T) {
	to := newTown(t, 8, 4, 1)
	to.empty(2)
	to.spec().Shards = 3
	to.ask("a", fleet.OperationScale, fleet.ClusterOperation{Shards: []int{2}})
	to.step()
	to.follow()
	to.is("a", "parting: verifying that the departing shards are empty [prove-empty]")
	to.end("", nil)
	to.step()
	to.follow()
	if to.is("a", "done: cluster main has…"); at.Layout(to.w).Shards[1].Number != 3 {
		t.Errorf("%+v", at.Layout(to.w))
	}
}

func TestMoveSlots(t *testing.T) {
	moves := fleet.ClusterOperation{Moves: []fleet.SlotMove{{Slots: slotsOf("0-9"), From: 1, To: 2}, {Slots: slotsOf("16383"), From: 3, To: 2}}}
	to := newTown(t, 6, 3, 1)
	to.ask("a", fleet.OperationReshard, moves)
	to.says(1, 0).Open = slotsOf("1")
	to.is("a", "made: n1:6379 has open slots 1")
	if _, _, err := scaling.Kinds().Abort(to.w, to.w.Requests["a"], "kim"); err != nil || scaling.Kinds().Words(to.w.Requests["a"]) != "resharding of cluster main (11 slots)" {
		t.Error(err)
	}
	to.says(1, 0).Open = nil
	to.is("a", "moving: 0 of 11 slots [move]")
	to.end("n1 is silent", nil)
	to.is("a", "moving: n1 is silent (attempt 1 of 300)")
	to.later(time.Second)
	to.step()
	to.end("cannot be moved: a key", nil)
	at.MoveSlots(to.w, slotsOf("0-3"), 2)
	to.is("a", "moving: halted: cannot be moved: a key; then run redfleet operations resume a, or start another move…")
	to.ask("b", fleet.OperationReshard, moves)
	to.showMoves()
	to.is("a", "done: operation b took over [move]")
	to.endMoves()
	to.is("b", "done: cluster main has the requested slot assignment; 11 slots moved in 2s (keys: 7)")
	at.MoveSlots(to.w, slotsOf("3"), 3)
	to.ask("c", fleet.OperationReshard, moves)
	if to.is("c", "done: slots 3 have changed owner; run the command again"); !to.w.Requests["c"].Refused {
		t.Error("it is not refused")
	}
}

func TestMovesThatAreStuckGiveWay(t *testing.T) {
	const gave = "done: made no progress and was superseded by operation b"
	moves := fleet.ClusterOperation{Moves: []fleet.SlotMove{{Slots: slotsOf("0-9"), From: 1, To: 2}}}
	to := newTown(t, 6, 3, 1)
	to.ask("a", fleet.OperationReshard, moves)
	to.scale("b", 4)
	to.is("a", "moving: 0 of 10 slots [move]")
	to.says(1, 0).Open = slotsOf("1")
	to.end("", nil)
	to.is("a", "moving: 0 of 10 slots [move]")
	to.end("n2 is silent", nil)
	if to.is("a", gave); !to.w.Requests["a"].Refused {
		t.Error("it is not refused")
	}

	to = newTown(t, 6, 3, 1)
	to.says(1, 0).Open = slotsOf("1")
	to.ask("0", fleet.OperationScale, fleet.ClusterOperation{})
	to.edit("0", func(r *fleet.Operation) { r.Phase, r.Halted = fleet.OperationMoving, true })
	to.ask("a", fleet.OperationReshard, moves)
	to.is("a", "made: n1:6379 has open slots 1")
	to.scale("b", 4)
	to.is("a", gave)
}
