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
func (f *fixture) was(by string, refused bool, ago time.Duration, moves ...Move) {
	op := with(New(fmt.Sprintf("%02d", len(f.Operations)), by, f.Now, at.Group), moves)
	op.Phase, op.Refused, op.Since = fleet.OperationDone, refused, f.Now.Add(-ago)
	f.Operations[op.ID] = op
}

func (f *fixture) open(op fleet.Operation) {
	if op.Groups == nil {
		op.Groups = []string{at.Group}
	}
	op.ID, op.Phase = "open", fleet.OperationRunning
	f.Operations[op.ID] = op
}

func (f *fixture) own() string {
	f.Spec.Spec.Groups = append([]fleet.GroupSpec{{Name: "first"}}, f.Spec.Spec.Groups...)
	s, due := startAutomatic(f.State, f.options())
	if !due {
		return ""
	}
	op := s.Operations[0]
	return fmt.Sprintf("%s %v %s>%s", op.ID, op.Cluster.Shards, op.Node, op.To)
}

// TestApart checks the automatic switchover after a failover of shard 1 leaves two masters on n2.
func TestApart(t *testing.T) {
	const back, chain = "new [1] >n1", "new [3] >n1"
	chose := func(ago time.Duration) func(*fixture) {
		return func(f *fixture) { f.was("ann", false, ago, Move{Shard: 1, ID: f.member(1, 1).ID}) }
	}
	maintained := func(ago time.Duration) func(*fixture) {
		return func(f *fixture) {
			chose(ago)(f)
			op := f.Operations["00"]
			op.Code = fleet.CodeMaintain
			f.Operations["00"] = op
		}
	}
	failed := func(n int, ago time.Duration) func(*fixture) {
		return func(f *fixture) {
			f.was(fleet.BySpreadMasters, true, time.Hour)
			f.was(fleet.BySpreadMasters, false, time.Hour)
			for range n {
				f.was(fleet.BySpreadMasters, true, ago)
			}
		}
	}
	for i, c := range []struct {
		edit func(*fixture)
		want string
	}{
		{func(*fixture) {}, back},
		{func(f *fixture) { f.move(1, 0) }, ""},
		{func(f *fixture) { f.drain("n1") }, ""},
		{func(f *fixture) { f.reports(1, 0).Stood = true }, ""},
		{func(f *fixture) { f.at(1, 0).Redis.Link = "down" }, chain},
		{func(f *fixture) { f.at(1, 0).Redis.Link, f.reports(1, 0).Replaced = "down", true }, ""},
		{func(f *fixture) { f.reports(1, 0).Replaced, f.reports(1, 1).Stood = true, true }, back},
		{func(f *fixture) { at.StopMember(f.State, f.member(1, 0)) }, chain},
		{func(f *fixture) { at.StopMember(f.State, f.member(1, 0)); f.reports(1, 1).Stood = true }, ""},
		{func(f *fixture) { f.reports(3, 0).OK = false }, ""},
		{func(f *fixture) { f.reports(3, 0).Open = fleet.SlotsOf(1) }, ""},
		{func(f *fixture) { f.reports(3, 0).Map = "other" }, ""},
		{func(f *fixture) { at.StopMember(f.State, f.member(3, 0)) }, ""},
		{func(f *fixture) { at.MoveSlots(f.State, f.reports(2, 0).Slots, 3) }, ""},
		{func(f *fixture) { f.open(fleet.Operation{Kind: fleet.OperationScale, Paused: "ann"}) }, ""},
		{func(f *fixture) { f.open(fleet.Operation{Kind: fleet.OperationRollout, Halted: true}) }, back},
		{func(f *fixture) { f.open(fleet.Operation{Kind: fleet.OperationRotate}) }, back},
		{func(f *fixture) { f.open(fleet.Operation{Kind: fleet.OperationTLS}) }, back},
		{func(f *fixture) {
			f.open(fleet.Operation{Kind: fleet.OperationShardFailover, Groups: []string{"first"}, Since: f.Now})
		}, back},
		{func(f *fixture) { f.was("operation 1", false, 0); f.was("systemd on n1", true, 0) }, back},
		{func(f *fixture) { chose(time.Minute - 1)(f); chose(time.Hour)(f) }, ""},
		{chose(time.Minute), chain},
		{maintained(time.Minute - 1), ""}, {maintained(time.Minute), back},
		{func(f *fixture) { chose(time.Minute)(f); f.at(3, 1).Redis.Link = "down" }, back},
		{failed(1, 30*time.Second), back}, {failed(1, 30*time.Second-1), ""},
		{failed(2, time.Minute), back}, {failed(2, time.Minute-1), ""},
		{failed(4, 4*time.Minute), back}, {failed(4, 4*time.Minute-1), ""},
		{failed(5, time.Hour), ""},
		{func(f *fixture) { // the first four attempts were pruned
			f.was(fleet.BySpreadMasters, true, time.Hour)
			last := f.Operations["00"]
			last.Cluster.Failures = 4
			f.Operations["00"] = last
		}, ""},
		{func(f *fixture) { failed(4, time.Hour)(f); f.was("ann", true, time.Hour) }, back},
		{func(f *fixture) { failed(5, time.Hour)(f); f.was("ann", false, time.Hour) }, back},
	} {
		f := newFixture(1)
		f.move(1, 1)
		c.edit(f)
		if got := f.own(); got != c.want {
			t.Errorf("case %d: %q, want %q", i, got, c.want)
		}
	}
}

func TestAMasterThatKeepsFailingReturnsEverLater(t *testing.T) {
	type past struct {
		by, to string
		shard  int
		ago    time.Duration
	}
	returned := func(ago time.Duration) past { return past{fleet.BySpreadMasters, "n1", 1, ago} }
	for name, c := range map[string]struct {
		history []past
		due     bool
	}{
		"just returned":         {[]past{returned(time.Minute - 1)}, false},
		"a minute ago":          {[]past{returned(time.Minute)}, true},
		"the third time":        {[]past{returned(7 * time.Minute), returned(6 * time.Minute), returned(4*time.Minute - 1)}, false},
		"after four minutes":    {[]past{returned(7 * time.Minute), returned(6 * time.Minute), returned(4 * time.Minute)}, true},
		"one has lasted":        {[]past{returned(7 * time.Minute), returned(6 * time.Minute), returned(time.Minute)}, true},
		"another shard or node": {[]past{{fleet.BySpreadMasters, "n1", 3, 0}, {fleet.BySpreadMasters, "n2", 1, 0}}, true},
		"it left for a reboot":  {[]past{returned(time.Second), {fleet.BySystemd + "n1", "", 1, 0}}, true},
	} {
		f := newFixture(1)
		f.move(1, 1)
		for i, p := range c.history {
			f.was(p.by, false, p.ago, Move{Shard: p.shard, Moved: true})
			op := f.Operations[fmt.Sprintf("%02d", i)]
			op.To = p.to
			f.Operations[op.ID] = op
		}
		if got := f.own(); (got != "") != c.due {
			t.Errorf("%s: the switchover is %q", name, got)
		}
	}
}

func TestAMasterIsNotBlamedForAFailureOfItsWholeShard(t *testing.T) {
	f := newFixture(1)
	f.move(1, 1)
	master := ClusterOf(f.State, at.Group).shard(1).Master.Report
	master.Unit.Invocation = "first start"
	step, _ := startAutomatic(f.State, f.options())
	returned := with(step.Operations[0], []Move{{Shard: 1, Moved: true}})
	returned.Phase, returned.Since = fleet.OperationDone, f.Now
	f.Operations[returned.ID] = returned
	if got := f.own(); got != "" {
		t.Errorf("the server that failed alone gets its role back at once: %s", got)
	}
	master.Unit.Invocation = "second start"
	if f.own() == "" {
		t.Error("the masters stay together after both servers have restarted")
	}
}

// A node that is offline may never return, so masters on the other nodes are separated without waiting for it.
func TestOnlyAnOldMasterOnARunningNodeIsAwaited(t *testing.T) {
	f := newFixture(1)
	f.move(1, 1)
	f.reports(1, 1).Stood = true
	for _, stop := range []struct {
		member  fleet.ShardMember
		awaited bool
	}{{f.member(1, 0), true}, {f.member(3, 1), false}} { // the two instances of n1
		at.StopMember(f.State, stop.member)
		if c := ClusterOf(f.State, at.Group); c.awaitsOldMaster(c.shard(1)) != stop.awaited {
			t.Errorf("after %s stopped: awaited = %t", stop.member.Name(), !stop.awaited)
		}
	}
}

// TestYields checks the switchover before systemd stops the master of shard 2.
func TestYields(t *testing.T) {
	const away = "new [2] n2>"
	for i, c := range []struct {
		edit func(*fixture)
		want string
	}{
		{func(*fixture) {}, away},
		{func(f *fixture) {
			at.StopMember(f.State, f.member(1, 0))
			f.open(fleet.Operation{Kind: fleet.OperationRollout})
		}, away},
		{func(f *fixture) { f.upgrade(); f.at(2, 0).Redis.Version, f.at(3, 0).Redis.Version = "7.0.15", "8.0.2" }, away},
		{func(f *fixture) { f.at(2, 0).Redis.Ending = true }, ""},
		{func(f *fixture) { f.at(2, 1).Unit.Stopping = true }, ""},
		{func(f *fixture) { f.open(fleet.Operation{Kind: fleet.OperationShardFailover}) }, ""},
		{func(f *fixture) { f.was("ann", true, reportTimeout-1) }, ""},
		{func(f *fixture) { f.was("ann", true, reportTimeout); f.was("ann", false, 0) }, away},
	} {
		f := newFixture(1)
		f.at(2, 0).Unit.Stopping = true
		c.edit(f)
		if got := f.own(); got != c.want {
			t.Errorf("case %d: %q, want %q", i, got, c.want)
		}
	}
}

func TestTheLastAutomaticAttemptReportsSo(t *testing.T) {
	f := newFixture(1)
	f.move(1, 1)
	for attempt := 1; attempt <= maxAttempts; attempt++ {
		op, _ := ClusterOf(f.State, at.Group).forSpreading()
		for _, moved := range []bool{true, false} {
			s, _ := finish(f.State, op, []Move{{Shard: 1, Moved: moved}})
			if got := s.Operations[0].Outcome; strings.HasSuffix(got, "run redfleet failover main --shard 1 --to n1") != (attempt == maxAttempts && !moved) {
				t.Errorf("attempt %d: %s", attempt, got)
			}
		}
		f.was(fleet.BySpreadMasters, true, time.Hour)
	}
}
