package scaling_test

import (
	"testing"
	"time"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/internal/fleet"
)

const awaitsReports = "moving: waiting for the masters to report the moved slots"

// crowded returns a four-node scale-out whose new master shares n1 with the master of shard 1. n4
// has only replicas.
func crowded(t *testing.T) *town {
	to := newTown(t, 4, 3, 1)
	to.spec().Instances = 2
	to.scale("a", 4)
	to.step()
	to.follow()
	if old, fresh, replica := at.Seat(to.w, 1, 0), at.Seat(to.w, 4, 0), at.Seat(to.w, 1, 1); old.Node != "n1" || fresh.Node != "n1" || replica.Node != "n4" {
		t.Fatalf("%+v", at.Layout(to.w))
	}
	return to
}

func TestMastersAreSeparatedBeforeSlotsMove(t *testing.T) {
	to := crowded(t)
	to.says(1, 1).Stood = true
	to.is("a", "moving: waiting until shard 1 can switch over to n4, so that no node has half of the masters")
	to.says(1, 1).Stood = false
	to.is("s1", "begun:  [failover n4:6379]")
	to.end("", nil)
	at.MoveMaster(to.w, at.Seat(to.w, 1, 1))
	to.is("a", "moving: 0 of 4096 slots [move]")

	// A crash puts both masters on n1 again while the slots move.
	at.MoveSlots(to.w, slotsOf("0"), 4)
	at.MoveMaster(to.w, at.Seat(to.w, 1, 0))
	to.says(1, 0).Open, to.says(1, 1).Stood = slotsOf("1"), false
	to.end("", nil)
	to.is("a", awaitsReports)
	to.later(10*time.Second - 1)
	to.is("a", awaitsReports)
	to.later(1)
	to.is("a", "moving: 0 of 4096 slots [move]")
	to.end("n2 is silent", nil)
	to.step()
	to.later(time.Second)
	to.is("a", "moving: n2 is silent (attempt 1 of 300) [move]")
	to.says(1, 0).Open, to.says(1, 1).Stood = nil, true
	to.end("", nil)
	to.is("a", "moving: 0 of 4096 slots [move]")
	to.says(1, 1).Stood = false
	to.end("", nil)
	agreed := to.says(2, 0).Map
	to.says(2, 0).Map = "other" // no switchover starts while the masters disagree
	to.is("a", awaitsReports)
	to.says(2, 0).Map = agreed
	to.is("s2", "begun:  [failover n4:6379]")
}

func TestSlotsMoveIfMastersCannotBeSeparated(t *testing.T) {
	to := crowded(t)
	to.drain("n4")
	to.is("a", "moving: 0 of 4096 slots [move]")
}

func TestDrainedNodeGetsNoMaster(t *testing.T) {
	const waits = "n4 is drained, and would get a master with slots; it continues after redfleet undrain n4"
	places := func(to *town, node string, want bool) {
		t.Helper()
		if r := to.w.Requests["a"]; scaling.CanPlaceMasterOn(to.w, r, node) != want {
			t.Fatalf("%s during %s (%s): want %t", node, r.Phase, r.Waits, want)
		}
	}
	to := moving(t)
	places(to, "n1", false)
	places(to, "n4", true)
	to.edit("a", func(r *fleet.Operation) { r.Phase = fleet.OperationJoining })
	places(to, "n4", false)
	to.edit("a", func(r *fleet.Operation) { r.Phase = fleet.OperationMoving })
	to.drain("n4")
	to.end("", nil)
	to.is("a", awaitsReports)
	places(to, "n4", true)
	to.later(10 * time.Second)
	to.is("a", "moving: "+waits)
	places(to, "n4", false)
	to.says(2, 0).Map = "other" // disagreeing masters must not override the drain
	to.is("a", "moving: "+waits)
	to.says(1, 0).Open = slotsOf("0")
	to.is("a", "moving: 0 of 4096 slots [move]")

	to = newTown(t, 6, 3, 1)
	at.Layout(to.w).Shards[0].Seats[0].Leaves = true
	to.follow()
	to.ask("a", fleet.OperationScale, fleet.ClusterOperation{})
	to.edit("a", func(r *fleet.Operation) { r.Phase = fleet.OperationRemoving })
	to.drain("n4")
	places(to, "n4", true)
	to.is("a", "parting: "+waits)
	to.says(1, 1).Stood = true // the drain outlasts the wait for an election
	to.is("a", "parting: "+waits)
	places(to, "n4", false)
}

func TestRetriesEndInAHalt(t *testing.T) {
	parting := func(t *testing.T) *town {
		to := newTown(t, 6, 3, 1)
		at.Layout(to.w).Shards[0].Seats[0].Leaves = true
		to.follow()
		to.ask("a", fleet.OperationScale, fleet.ClusterOperation{})
		to.edit("a", func(r *fleet.Operation) { r.Phase = fleet.OperationRemoving })
		to.is("a", "parting: n4:6379 is taking over…")
		return to
	}
	for _, c := range []struct {
		start    func(*testing.T) *town
		err      string
		attempts int
	}{{moving, "n1 is silent", 300}, {moving, "a transfer of keys timed out", 3}, {parting, "no votes", 20}} {
		to, attempts := c.start(t), 0
		for ; !to.w.Requests["a"].Halted && attempts <= c.attempts; attempts++ {
			to.end(c.err, nil)
			to.step()
			to.later(time.Second)
			to.step()
		}
		if to.is("a", string(to.w.Requests["a"].Phase)+": halted: "+c.err+" (…"); attempts != c.attempts {
			t.Errorf("%s: halted after %d attempts, want %d", c.err, attempts, c.attempts)
		}
	}
}

func TestOutcomeCountsEvictions(t *testing.T) {
	for evicted, want := range map[int64]string{1: "1 key", 2: "2 keys"} {
		to := moving(t)
		to.end("", fleet.SlotProgress{Slots: 4096, Of: 4096, Evicted: evicted})
		to.showMoves()
		to.is("a", "done: cluster main has 4 shards"+onSix+"; 4096 slots moved in 1s (keys: 0); the receiving shards evicted "+want+" during the move")
	}
}
