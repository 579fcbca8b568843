package shardfailover

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// town has three shards on three nodes. Shard 1 has its master on n1 and its replicas on the
// following nodes.
type town struct {
	fleet.State
	done *operation.Done
	busy bool
}

func newTown(replicas int) *town {
	to := &town{State: at.HealthyCluster(3, 3, replicas)}
	to.Requests = map[string]fleet.Operation{}
	return to
}

func (to *town) seat(shard, n int) fleet.ShardMember    { return at.Seat(to.State, shard, n) }
func (to *town) says(shard, n int) *fleet.ClusterReport { return at.Says(to.State, to.seat(shard, n)) }
func (to *town) at(shard, n int) *fleet.InstanceReport  { return at.At(to.State, to.seat(shard, n)) }
func (to *town) move(shard, n int)                      { at.MoveMaster(to.State, to.seat(shard, n)) }

func (to *town) drain(node string) {
	goal := to.Goals[node]
	goal.Drained = &fleet.Drain{}
	to.Goals[node] = goal
}

// upgrade puts shard 1's replica on an engine whose data its master cannot read.
func (to *town) upgrade() {
	at.EditGroup(to.State, func(g *fleet.Group) {
		g.Settings = &fleet.Settings{Upgrade: &fleet.Upgrade{}, Rolling: &fleet.Rolling{}}
	})
	to.at(1, 0).Redis.Version, to.at(2, 0).Redis.Version = "7.0.15", "8.0.2"
}

func (to *town) options() operation.Options {
	return operation.Options{ID: func() string { return "new" }, Job: func(fleet.Operation) (*operation.Done, bool) { return to.done, to.busy }}
}

// step applies the next step of r, as if its phase had lasted for stood.
func (to *town) step(r *fleet.Operation, stood time.Duration) operation.Step {
	r.Since = to.Now.Add(-stood)
	to.Requests[r.ID] = *r
	s, due := operation.Kinds{Kind()}.Next(to.State, to.options())
	if to.done = nil; due != (len(s.Requests) > 0 || s.Job != nil) {
		panic("a step that is not due, or an empty one")
	}
	if len(s.Requests) > 0 {
		*r = s.Requests[0]
	}
	return s
}

func TestPlan(t *testing.T) {
	for i, c := range []struct {
		replicas int
		edit     func(*town, *fleet.Operation)
		want     string
	}{
		{1, func(*town, *fleet.Operation) {}, "n1:6379>n2:6380"},
		{1, func(_ *town, r *fleet.Operation) { r.Cluster.Shards[0] = 4 }, "no such shard"},
		{1, func(to *town, _ *fleet.Operation) { at.StopSeat(to.State, to.seat(1, 0)) }, "no running master"},
		{1, func(to *town, _ *fleet.Operation) { at.MoveSlots(to.State, to.says(1, 0).Slots, 2) }, "owns no slots"},
		{1, func(to *town, _ *fleet.Operation) { to.says(1, 0).Open = fleet.SlotsOf(7) }, "open slots: 7"},
		{1, func(to *town, _ *fleet.Operation) { to.upgrade() }, "no return"},
		{1, func(to *town, r *fleet.Operation) { to.upgrade(); r.Force = []string{fleet.ForceNoReturn} }, ">n2"},
		{1, func(to *town, _ *fleet.Operation) { to.at(1, 1).Redis.Link = "down" }, "no available in-sync replica"},
		{1, func(to *town, r *fleet.Operation) { to.at(1, 1).Redis.Link, r.To = "down", "n2" }, "n2:6380 is not in sync"},
		{1, func(to *town, r *fleet.Operation) { to.at(1, 1).Unit.Stopping, r.To = true, "n2" }, "being stopped"},
		{1, func(to *town, r *fleet.Operation) { to.at(1, 1).Redis.Skipped, r.To = true, "n2" }, "lacks a module"},
		{2, func(to *town, _ *fleet.Operation) { to.at(1, 1).Redis.AwaitsModules = true }, ">n3"},
		{1, func(to *town, r *fleet.Operation) { to.drain("n2"); r.To = "n2" }, "n2 is drained"},
		{1, func(to *town, r *fleet.Operation) {
			to.drain("n2")
			r.To, to.at(1, 1).Redis.Link, to.says(1, 0).Replaced = "n2", "down", true
		}, "n2 is drained"},
		{1, func(to *town, r *fleet.Operation) {
			r.To, to.at(1, 1).Redis.Link, to.at(1, 1).Unit.Stopping = "n2", "down", true
		}, "not in sync"},
		{1, func(to *town, _ *fleet.Operation) { to.says(1, 0).Slots, to.says(1, 0).Open = nil, fleet.SlotsOf(7) }, "owns no slots"},
		{1, func(_ *town, r *fleet.Operation) { r.To = "n3" }, "no replica at n3"},
		{1, func(to *town, _ *fleet.Operation) { to.says(1, 1).Stood = true }, "election yet 20s"},
		{1, func(to *town, _ *fleet.Operation) { to.says(1, 0).Replaced = true }, "election yet 20s"},
		{2, func(to *town, r *fleet.Operation) { r.Cluster.To = to.seat(1, 2).ID }, ">n3"},
		{2, func(to *town, _ *fleet.Operation) {
			at.Layout(to.State).Shards[0].Seats[1].Leaves = true
			at.Relayout(to.State, at.Layout(to.State))
		}, ">n3"},
		{2, func(to *town, _ *fleet.Operation) { to.move(3, 2) }, ">n3"},
		{2, func(to *town, _ *fleet.Operation) { at.MoveSlots(to.State, to.says(3, 0).Slots, 2) }, ">n3"},
		{2, func(to *town, _ *fleet.Operation) { to.move(2, 1); to.says(1, 1).Stood = true }, ">n3"},
	} {
		to, r := newTown(c.replicas), New("r", "ann", at.Now(), at.Group, 1)
		c.edit(to, &r)
		m, lasts := Look(to.State, at.Group).Plan(r, r.Cluster.Shards[0])
		if got := fmt.Sprint(m.From, ">", m.To, m.Error, " ", lasts); !strings.Contains(got, c.want) || (lasts != 0) != strings.Contains(c.want, "yet") {
			t.Errorf("case %d: %s, want %s", i, got, c.want)
		}
	}
}

func TestDue(t *testing.T) {
	to := newTown(1)
	to.move(1, 1)
	due := func(node, toNode, toID string, shards ...int) string {
		r := New("r", "ann", to.Now, at.Group, shards...)
		r.Node, r.To, r.Cluster.To = node, toNode, toID
		return fmt.Sprint(Look(to.State, at.Group).Due(r), " ", describe(r))
	}
	for got, want := range map[string]string{
		due("n2", "n1", ""):                 "[1 2] switchover of the masters of main from n2",
		due("n3", "", "", 2, 3, 4):          "[3 4] switchover of shard 2, 3 and 4 of main",
		due("", "n3", "", 2, 3):             "[2] switchover of shard 2 and 3 of main to n3",
		due("", "", to.seat(1, 1).ID, 1, 2): "[2] switchover of shard 1 and 2 of main",
	} {
		if got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	if at.MoveSlots(to.State, to.says(2, 0).Slots, 3); !strings.HasPrefix(due("n2", "", ""), "[1] ") {
		t.Error("a master without slots is to move")
	}
}

func TestOneAfterTheOther(t *testing.T) {
	to, r := newTown(1), New("r", "ann", at.Now(), at.Group, 1, 2, 3)
	want := func(what string, s operation.Step, job, waits string) {
		t.Helper()
		if (s.Job != nil) != (job != "") || s.Job != nil && (s.Job.To != job || s.Job.For.Cluster.Round != r.Cluster.Round) || !strings.Contains(r.Waits, waits) || waits == "" && r.Waits != "" {
			t.Fatalf("%s: %+v, %+v", what, s, r)
		}
	}
	to.busy = true
	want("beside another job", to.step(&r, 0), "", "waiting for the current cluster job")
	to.busy = false
	want("the first", to.step(&r, 0), to.seat(1, 1).ID, "")
	to.busy = true
	want("while it runs", to.step(&r, 0), "", "")
	to.busy = false
	to.move(1, 1)
	want("the next coordinator", to.step(&r, 0), to.seat(1, 1).ID, "")
	to.move(1, 0)
	to.done = &operation.Done{Result: json.RawMessage(`"7ms"`)}
	if s := to.step(&r, 0); len(s.Events) != 1 || r.Cluster.Round != 1 || Moves(r)[0].Held != fleet.Duration(7*time.Millisecond) {
		t.Fatalf("%+v", s)
	}
	want("old reports", to.step(&r, reportTimeout-1), "", "")
	beside := r
	to.busy = true
	if to.step(&beside, 0); beside.Waits == "" {
		t.Error("it does not say that another job runs")
	}
	to.busy = false
	late := r
	want("reports that stay so", to.step(&late, reportTimeout), to.seat(2, 1).ID, "")
	at.StopSeat(to.State, to.seat(1, 0))
	want("no master reported", to.step(&r, 0), "", "")
	to.move(1, 1)
	want("the second", to.step(&r, 0), to.seat(2, 1).ID, "")
	to.done = &operation.Done{Err: "no votes"}
	if to.step(&r, 0); !r.Refused || r.Outcome != "the master of shard 1 moved from n1:6379 to n2:6380; the master of shard 2 was not moved: no votes" || Moves(r)[1].Error == "" {
		t.Errorf("%+v", r)
	}
}

func TestWaitsForTheEngineAndGoesOn(t *testing.T) {
	to, r := newTown(1), New("r", "ann", at.Now(), at.Group, 1, 2)
	to.says(1, 1).Stood = true
	if to.step(&r, 0); r.Phase != fleet.OperationRunning {
		t.Fatalf("its wait has no beginning: %+v", r)
	}
	if to.step(&r, 25*time.Second-1); !strings.Contains(r.Waits, "shard 1: it failed over recently") {
		t.Fatalf("%+v", r)
	}
	if s := to.step(&r, 25*time.Second); s.Job != nil || to.step(&r, 0).Job.To != to.seat(2, 1).ID {
		t.Fatalf("%+v", r)
	}
	to.done = &operation.Done{}
	to.step(&r, 0)
	to.move(2, 1)
	if to.step(&r, 0); !r.Refused || !slices.EqualFunc(Moves(r), []bool{false, true}, func(m Move, moved bool) bool { return m.Moved == moved }) {
		t.Errorf("%+v", r)
	}
}

func TestNothingToDo(t *testing.T) {
	to := newTown(1)
	for _, c := range []struct {
		edit func(*fleet.Group)
		want string
	}{
		{func(*fleet.Group) {}, "false no master had to move"},
		{func(g *fleet.Group) { g.Phase = fleet.PhaseStarting }, "true the group is not a serving cluster"},
		{func(g *fleet.Group) { g.Phase, g.Cluster = fleet.PhaseServing, nil }, "true the group is not a serving cluster"},
	} {
		at.EditGroup(to.State, c.edit)
		r := New("r", "ann", to.Now, at.Group)
		if to.step(&r, 0); !strings.HasPrefix(fmt.Sprint(r.Refused, " ", r.Outcome), c.want) || !Kind().Brief || !Kind().KeepsSpec {
			t.Errorf("%+v", r)
		}
	}
}
