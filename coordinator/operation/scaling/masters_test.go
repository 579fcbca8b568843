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
func crowded(t *testing.T) *fixture {
	f := newFixture(t, 4, 3, 1)
	f.spec().Instances = 2
	f.scale("a", 4)
	f.step()
	f.follow()
	if old, fresh, replica := at.ShardMember(f.state, 1, 0), at.ShardMember(f.state, 4, 0), at.ShardMember(f.state, 1, 1); old.Node != "n1" || fresh.Node != "n1" || replica.Node != "n4" {
		t.Fatalf("%+v", at.Layout(f.state))
	}
	return f
}

func TestMastersAreSeparatedBeforeSlotsMove(t *testing.T) {
	f := crowded(t)
	f.reports(1, 1).Stood = true
	f.is("a", "moving: waiting until shard 1 can switch over to n4, so that no node has half of the masters")
	f.reports(1, 1).Stood = false
	f.is("s1", "begun:  [failover n4:6379]")
	f.end("", nil)
	at.MoveMaster(f.state, at.ShardMember(f.state, 1, 1))
	f.is("a", "moving: 0 of 4096 slots [move]")

	// A crash puts both masters on n1 again while the slots move.
	at.MoveSlots(f.state, slotsOf("0"), 4)
	at.MoveMaster(f.state, at.ShardMember(f.state, 1, 0))
	f.reports(1, 0).Open, f.reports(1, 1).Stood = slotsOf("1"), false
	f.end("", nil)
	f.is("a", awaitsReports)
	f.later(10*time.Second - 1)
	f.is("a", awaitsReports)
	f.later(1)
	f.is("a", "moving: 0 of 4096 slots [move]")
	f.end("n2 is silent", nil)
	f.step()
	f.later(time.Second)
	f.is("a", "moving: n2 is silent (attempt 1 of 300) [move]")
	f.reports(1, 0).Open, f.reports(1, 1).Stood = nil, true
	f.end("", nil)
	f.is("a", "moving: 0 of 4096 slots [move]")
	f.reports(1, 1).Stood = false
	f.end("", nil)
	agreed := f.reports(2, 0).Map
	f.reports(2, 0).Map = "other" // no switchover starts while the masters disagree
	f.is("a", awaitsReports)
	f.reports(2, 0).Map = agreed
	f.is("s2", "begun:  [failover n4:6379]")
}

func TestSlotsMoveIfMastersCannotBeSeparated(t *testing.T) {
	f := crowded(t)
	f.drain("n4")
	f.is("a", "moving: 0 of 4096 slots [move]")
}

func TestDrainedNodeGetsNoMaster(t *testing.T) {
	const waits = "n4 is drained, and would get a master with slots; it continues after redfleet undrain n4"
	places := func(f *fixture, node string, want bool) {
		t.Helper()
		if op := f.state.Operations["a"]; scaling.CanPlaceMasterOn(f.state, op, node) != want {
			t.Fatalf("%s during %s (%s): want %t", node, op.Phase, op.Waits, want)
		}
	}
	f := moving(t)
	places(f, "n1", false)
	places(f, "n4", true)
	f.edit("a", func(op *fleet.Operation) { op.Phase = fleet.OperationJoining })
	places(f, "n4", false)
	f.edit("a", func(op *fleet.Operation) { op.Phase = fleet.OperationMoving })
	f.drain("n4")
	f.end("", nil)
	f.is("a", awaitsReports)
	places(f, "n4", true)
	f.later(10 * time.Second)
	f.is("a", "moving: "+waits)
	places(f, "n4", false)
	f.reports(2, 0).Map = "other" // disagreeing masters must not override the drain
	f.is("a", "moving: "+waits)
	f.reports(1, 0).Open = slotsOf("0")
	f.is("a", "moving: 0 of 4096 slots [move]")

	f = newFixture(t, 6, 3, 1)
	at.Layout(f.state).Shards[0].Members[0].Leaves = true
	f.follow()
	f.ask("a", fleet.OperationScale, fleet.ClusterOperation{})
	f.edit("a", func(op *fleet.Operation) { op.Phase = fleet.OperationRemoving })
	f.drain("n4")
	places(f, "n4", true)
	f.is("a", "parting: "+waits)
	f.reports(1, 1).Stood = true // the drain outlasts the wait for an election
	f.is("a", "parting: "+waits)
	places(f, "n4", false)
}

func TestRetriesEndInAHalt(t *testing.T) {
	parting := func(t *testing.T) *fixture {
		f := newFixture(t, 6, 3, 1)
		at.Layout(f.state).Shards[0].Members[0].Leaves = true
		f.follow()
		f.ask("a", fleet.OperationScale, fleet.ClusterOperation{})
		f.edit("a", func(op *fleet.Operation) { op.Phase = fleet.OperationRemoving })
		f.is("a", "parting: n4:6379 is taking over…")
		return f
	}
	for _, c := range []struct {
		start    func(*testing.T) *fixture
		err      string
		attempts int
	}{{moving, "n1 is silent", 300}, {moving, "a transfer of keys timed out", 3}, {parting, "no votes", 20}} {
		f, attempts := c.start(t), 0
		for ; !f.state.Operations["a"].Halted && attempts <= c.attempts; attempts++ {
			f.end(c.err, nil)
			f.step()
			f.later(time.Second)
			f.step()
		}
		if f.is("a", string(f.state.Operations["a"].Phase)+": halted: "+c.err+" (…"); attempts != c.attempts {
			t.Errorf("%s: halted after %d attempts, want %d", c.err, attempts, c.attempts)
		}
	}
}

func TestOutcomeCountsEvictions(t *testing.T) {
	for evicted, want := range map[int64]string{1: "1 key", 2: "2 keys"} {
		f := moving(t)
		f.end("", fleet.SlotProgress{Slots: 4096, Of: 4096, Evicted: evicted})
		f.showMoves()
		f.is("a", "done: cluster main has 4 shards"+onSix+"; 4096 slots moved in 1s (keys: 0); the receiving shards evicted "+want+" during the move")
	}
}
