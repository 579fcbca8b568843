package shardfailover

import (
	"fmt"
	"strings"
	"testing"
	"time"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// was adds a failover that ended some time ago.
func (to *town) was(by string, refused bool, ago time.Duration, moves ...Move) {
	r := with(New(fmt.Sprintf("%02d", len(to.Requests)), by, to.Now, at.Group), moves)
	r.Phase, r.Refused, r.Since = fleet.OperationDone, refused, to.Now.Add(-ago)
	to.Requests[r.ID] = r
}

func (to *town) open(r fleet.Operation) {
	if r.Groups == nil {
		r.Groups = []string{at.Group}
	}
	r.ID, r.Phase = "open", fleet.OperationRunning
	to.Requests[r.ID] = r
}

func (to *town) own() string {
	to.Spec.Spec.Groups = append([]fleet.GroupSpec{{Name: "first"}}, to.Spec.Spec.Groups...)
	s, due := startAutomatic(to.State, to.options())
	if !due {
		return ""
	}
	r := s.Requests[0]
	return fmt.Sprintf("%s %v %s>%s", r.ID, r.Cluster.Shards, r.Node, r.To)
}

// TestApart checks the automatic switchover after a failover of shard 1 leaves two masters on n2.
func TestApart(t *testing.T) {
	const back, chain = "new [1] >n1", "new [3] >n1"
	chose := func(ago time.Duration) func(*town) {
		return func(to *town) { to.was("ann", false, ago, Move{Shard: 1, ID: to.seat(1, 1).ID}) }
	}
	failed := func(n int, ago time.Duration) func(*town) {
		return func(to *town) {
			to.was(fleet.BySpreadMasters, true, time.Hour)
			to.was(fleet.BySpreadMasters, false, time.Hour)
			for range n {
				to.was(fleet.BySpreadMasters, true, ago)
			}
		}
	}
	for i, c := range []struct {
		edit func(*town)
		want string
	}{
		{func(*town) {}, back},
		{func(to *town) { to.move(1, 0) }, ""},
		{func(to *town) { to.drain("n1") }, ""},
		{func(to *town) { to.says(1, 0).Stood = true }, ""},
		{func(to *town) { to.at(1, 0).Redis.Link = "down" }, chain},
		{func(to *town) { to.at(1, 0).Redis.Link, to.says(1, 0).Replaced = "down", true }, ""},
		{func(to *town) { to.says(1, 0).Replaced, to.says(1, 1).Stood = true, true }, back},
		{func(to *town) { at.StopSeat(to.State, to.seat(1, 0)) }, chain},
		{func(to *town) { at.StopSeat(to.State, to.seat(1, 0)); to.says(1, 1).Stood = true }, ""},
		{func(to *town) { to.says(3, 0).OK = false }, ""},
		{func(to *town) { to.says(3, 0).Open = fleet.SlotsOf(1) }, ""},
		{func(to *town) { to.says(3, 0).Map = "other" }, ""},
		{func(to *town) { at.StopSeat(to.State, to.seat(3, 0)) }, ""},
		{func(to *town) { at.MoveSlots(to.State, to.says(2, 0).Slots, 3) }, ""},
		{func(to *town) { to.open(fleet.Operation{Kind: fleet.OperationScale, Paused: "ann"}) }, ""},
		{func(to *town) { to.open(fleet.Operation{Kind: fleet.OperationRollout, Halted: true}) }, back},
		{func(to *town) { to.open(fleet.Operation{Kind: fleet.OperationRotate}) }, back},
		{func(to *town) { to.open(fleet.Operation{Kind: fleet.OperationTLS}) }, back},
		{func(to *town) {
			to.open(fleet.Operation{Kind: fleet.OperationShardFailover, Groups: []string{"first"}, Since: to.Now})
		}, back},
		{func(to *town) { to.was("operation 1", false, 0); to.was("systemd on n1", true, 0) }, back},
		{func(to *town) { chose(time.Minute - 1)(to); chose(time.Hour)(to) }, ""},
		{chose(time.Minute), chain},
		{func(to *town) { chose(time.Minute)(to); to.at(3, 1).Redis.Link = "down" }, back},
		{failed(1, 30*time.Second), back}, {failed(1, 30*time.Second-1), ""},
		{failed(2, time.Minute), back}, {failed(2, time.Minute-1), ""},
		{failed(4, 4*time.Minute), back}, {failed(4, 4*time.Minute-1), ""},
		{failed(5, time.Hour), ""},
		{func(to *town) { // the first four attempts were pruned
			to.was(fleet.BySpreadMasters, true, time.Hour)
			last := to.Requests["00"]
			last.Cluster.Failures = 4
			to.Requests["00"] = last
		}, ""},
		{func(to *town) { failed(4, time.Hour)(to); to.was("ann", true, time.Hour) }, back},
		{func(to *town) { failed(5, time.Hour)(to); to.was("ann", false, time.Hour) }, back},
	} {
		to := newTown(1)
		to.move(1, 1)
		c.edit(to)
		if got := to.own(); got != c.want {
			t.Errorf("case %d: %q, want %q", i, got, c.want)
		}
	}
}

// A node that is offline may never return, so masters on the other nodes are separated without waiting for it.
func TestOnlyAnOldMasterOnARunningNodeIsAwaited(t *testing.T) {
	to := newTown(1)
	to.move(1, 1)
	to.says(1, 1).Stood = true
	for _, stop := range []struct {
		seat    fleet.ShardMember
		awaited bool
	}{{to.seat(1, 0), true}, {to.seat(3, 1), false}} { // the two instances of n1
		at.StopSeat(to.State, stop.seat)
		if c := Look(to.State, at.Group); c.awaitsOldMaster(c.shard(1)) != stop.awaited {
			t.Errorf("after %s stopped: awaited = %t", stop.seat.Name(), !stop.awaited)
		}
	}
}

// TestYields checks the switchover before systemd stops the master of shard 2.
func TestYields(t *testing.T) {
	const away = "new [2] n2>"
	for i, c := range []struct {
		edit func(*town)
		want string
	}{
		{func(*town) {}, away},
		{func(to *town) {
			at.StopSeat(to.State, to.seat(1, 0))
			to.open(fleet.Operation{Kind: fleet.OperationRollout})
		}, away},
		{func(to *town) { to.upgrade(); to.at(2, 0).Redis.Version, to.at(3, 0).Redis.Version = "7.0.15", "8.0.2" }, away},
		{func(to *town) { to.at(2, 0).Redis.Ending = true }, ""},
		{func(to *town) { to.at(2, 1).Unit.Stopping = true }, ""},
		{func(to *town) { to.open(fleet.Operation{Kind: fleet.OperationShardFailover}) }, ""},
		{func(to *town) { to.was("ann", true, reportTimeout-1) }, ""},
		{func(to *town) { to.was("ann", true, reportTimeout); to.was("ann", false, 0) }, away},
	} {
		to := newTown(1)
		to.at(2, 0).Unit.Stopping = true
		c.edit(to)
		if got := to.own(); got != c.want {
			t.Errorf("case %d: %q, want %q", i, got, c.want)
		}
	}
}

func TestTheLastAutomaticAttemptSaysSo(t *testing.T) {
	to := newTown(1)
	to.move(1, 1)
	for attempt := 1; attempt <= maxAttempts; attempt++ {
		r, _ := Look(to.State, at.Group).forSpreading()
		for _, moved := range []bool{true, false} {
			s, _ := finish(to.State, r, []Move{{Shard: 1, Moved: moved}})
			if got := s.Requests[0].Outcome; strings.HasSuffix(got, "run redfleet failover main --shard 1 --to n1") != (attempt == maxAttempts && !moved) {
				t.Errorf("attempt %d: %s", attempt, got)
			}
		}
		to.was(fleet.BySpreadMasters, true, time.Hour)
	}
}
