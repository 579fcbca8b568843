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

// fixture has three shards on three nodes. Shard 1 has its master on n1 and its replicas on the
// following nodes.
type fixture struct {
	fleet.State
	done *operation.Done
	busy bool
}

func newFixture(replicas int) *fixture {
	f := &fixture{State: at.HealthyCluster(3, 3, replicas)}
	f.Operations = map[string]fleet.Operation{}
	return f
}

func (f *fixture) member(shard, n int) fleet.ShardMember { return at.ShardMember(f.State, shard, n) }
func (f *fixture) reports(shard, n int) *fleet.ClusterReport {
	return at.ClusterReport(f.State, f.member(shard, n))
}
func (f *fixture) at(shard, n int) *fleet.InstanceReport { return at.At(f.State, f.member(shard, n)) }
func (f *fixture) move(shard, n int)                     { at.MoveMaster(f.State, f.member(shard, n)) }

func (f *fixture) drain(node string) {
	goal := f.Goals[node]
	goal.Drained = &fleet.Drain{}
	f.Goals[node] = goal
}

// upgrade puts shard 1's replica on an engine whose data its master cannot read.
func (f *fixture) upgrade() {
	at.EditGroup(f.State, func(g *fleet.Group) {
		g.Settings = &fleet.Settings{Upgrade: &fleet.Upgrade{}, Rolling: &fleet.Rolling{}}
	})
	f.at(1, 0).Redis.Version, f.at(2, 0).Redis.Version = "7.0.15", "8.0.2"
}

func (f *fixture) options() operation.Options {
	return operation.Options{ID: func() string { return "new" }, Job: func(fleet.Operation) (*operation.Done, bool) { return f.done, f.busy }}
}

// step applies the next step of op, as if its phase had lasted for stood.
func (f *fixture) step(op *fleet.Operation, unchanged time.Duration) operation.Step {
	op.Since = f.Now.Add(-unchanged)
	f.Operations[op.ID] = *op
	s, due := operation.Kinds{Kind()}.Next(f.State, f.options())
	if f.done = nil; due != (len(s.Operations) > 0 || s.Job != nil) {
		panic("a step that is not due, or an empty one")
	}
	if len(s.Operations) > 0 {
		*op = s.Operations[0]
	}
	return s
}

func TestPlan(t *testing.T) {
	for i, c := range []struct {
		replicas int
		edit     func(*fixture, *fleet.Operation)
		want     string
	}{
		{1, func(*fixture, *fleet.Operation) {}, "n1:6379>n2:6380"},
		{1, func(_ *fixture, op *fleet.Operation) { op.Cluster.Shards[0] = 4 }, "no such shard"},
		{1, func(f *fixture, _ *fleet.Operation) { at.StopMember(f.State, f.member(1, 0)) }, "no running master"},
		{1, func(f *fixture, _ *fleet.Operation) { at.MoveSlots(f.State, f.reports(1, 0).Slots, 2) }, "owns no slots"},
		{1, func(f *fixture, _ *fleet.Operation) { f.reports(1, 0).Open = fleet.SlotsOf(7) }, "open slots: 7"},
		{1, func(f *fixture, _ *fleet.Operation) { f.upgrade() }, "no return"},
		{1, func(f *fixture, op *fleet.Operation) { f.upgrade(); op.Force = []string{fleet.ForceNoReturn} }, ">n2"},
		{1, func(f *fixture, _ *fleet.Operation) { f.at(1, 1).Redis.Link = "down" }, "no available in-sync replica"},
		{1, func(f *fixture, op *fleet.Operation) { f.at(1, 1).Redis.Link, op.To = "down", "n2" }, "n2:6380 is not in sync"},
		{1, func(f *fixture, op *fleet.Operation) { f.at(1, 1).Unit.Stopping, op.To = true, "n2" }, "being stopped"},
		{1, func(f *fixture, op *fleet.Operation) { f.at(1, 1).Redis.Skipped, op.To = true, "n2" }, "has skipped writes"},
		{2, func(f *fixture, _ *fleet.Operation) { f.at(1, 1).Redis.AwaitsModules = true }, ">n3"},
		{1, func(f *fixture, op *fleet.Operation) { f.drain("n2"); op.To = "n2" }, "n2 is drained"},
		{1, func(f *fixture, op *fleet.Operation) {
			f.drain("n2")
			op.To, f.at(1, 1).Redis.Link, f.reports(1, 0).Replaced = "n2", "down", true
		}, "n2 is drained"},
		{1, func(f *fixture, op *fleet.Operation) {
			op.To, f.at(1, 1).Redis.Link, f.at(1, 1).Unit.Stopping = "n2", "down", true
		}, "not in sync"},
		{1, func(f *fixture, _ *fleet.Operation) {
			f.reports(1, 0).Slots, f.reports(1, 0).Open = nil, fleet.SlotsOf(7)
		}, "owns no slots"},
		{1, func(_ *fixture, op *fleet.Operation) { op.To = "n3" }, "no replica at n3"},
		{1, func(f *fixture, _ *fleet.Operation) { f.reports(1, 1).Stood = true }, "election yet 20s"},
		{1, func(f *fixture, _ *fleet.Operation) { f.reports(1, 0).Replaced = true }, "election yet 20s"},
		{2, func(f *fixture, op *fleet.Operation) { op.Cluster.To = f.member(1, 2).ID }, ">n3"},
		{2, func(f *fixture, _ *fleet.Operation) {
			at.Layout(f.State).Shards[0].Members[1].Leaves = true
			at.Relayout(f.State, at.Layout(f.State))
		}, ">n3"},
		{2, func(f *fixture, _ *fleet.Operation) { f.move(3, 2) }, ">n3"},
		{2, func(f *fixture, _ *fleet.Operation) { at.MoveSlots(f.State, f.reports(3, 0).Slots, 2) }, ">n3"},
		{2, func(f *fixture, _ *fleet.Operation) { f.move(2, 1); f.reports(1, 1).Stood = true }, ">n3"},
	} {
		f, op := newFixture(c.replicas), New("r", "ann", at.Now(), at.Group, 1)
		c.edit(f, &op)
		m, lasts := ClusterOf(f.State, at.Group).Plan(op, op.Cluster.Shards[0])
		if got := fmt.Sprint(m.From, ">", m.To, m.Error, " ", lasts); !strings.Contains(got, c.want) || (lasts != 0) != strings.Contains(c.want, "yet") {
			t.Errorf("case %d: %s, want %s", i, got, c.want)
		}
	}
}

func TestDue(t *testing.T) {
	f := newFixture(1)
	f.move(1, 1)
	due := func(node, toNode, toID string, shards ...int) string {
		op := New("r", "ann", f.Now, at.Group, shards...)
		op.Node, op.To, op.Cluster.To = node, toNode, toID
		return fmt.Sprint(ClusterOf(f.State, at.Group).Due(op), " ", describe(op))
	}
	for got, want := range map[string]string{
		due("n2", "n1", ""):                  "[1 2] switchover of the masters of main from n2",
		due("n3", "", "", 2, 3, 4):           "[3 4] switchover of shard 2, 3 and 4 of main",
		due("", "n3", "", 2, 3):              "[2] switchover of shard 2 and 3 of main to n3",
		due("", "", f.member(1, 1).ID, 1, 2): "[2] switchover of shard 1 and 2 of main",
	} {
		if got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	if at.MoveSlots(f.State, f.reports(2, 0).Slots, 3); !strings.HasPrefix(due("n2", "", ""), "[1] ") {
		t.Error("a master without slots is to move")
	}
}

func TestOneAfterTheOther(t *testing.T) {
	f, op := newFixture(1), New("r", "ann", at.Now(), at.Group, 1, 2, 3)
	want := func(what string, s operation.Step, job, waits string) {
		t.Helper()
		if (s.Job != nil) != (job != "") || s.Job != nil && (s.Job.To != job || s.Job.For.Cluster.Round != op.Cluster.Round) || !strings.Contains(op.Waits, waits) || waits == "" && op.Waits != "" {
			t.Fatalf("%s: %+v, %+v", what, s, op)
		}
	}
	f.busy = true
	want("during another job", f.step(&op, 0), "", "waiting for the current cluster job")
	f.busy = false
	want("the first", f.step(&op, 0), f.member(1, 1).ID, "")
	f.busy = true
	want("while it runs", f.step(&op, 0), "", "")
	f.busy = false
	f.move(1, 1)
	want("the next coordinator", f.step(&op, 0), f.member(1, 1).ID, "")
	f.move(1, 0)
	f.done = &operation.Done{Result: json.RawMessage(`{"held":"7ms","replid":"b"}`)}
	if s := f.step(&op, 0); len(s.Events) != 1 || s.Events[0].Marks[0].ReplID != "b" || op.Cluster.Round != 1 || Moves(op)[0].Held != fleet.Duration(7*time.Millisecond) {
		t.Fatalf("%+v", s)
	}
	want("old reports", f.step(&op, reportTimeout-1), "", "")
	concurrent := op
	f.busy = true
	if f.step(&concurrent, 0); concurrent.Waits == "" {
		t.Error("it does not say that another job runs")
	}
	f.busy = false
	late := op
	want("reports that stay so", f.step(&late, reportTimeout), f.member(2, 1).ID, "")
	at.StopMember(f.State, f.member(1, 0))
	want("no master reported", f.step(&op, 0), "", "")
	f.move(1, 1)
	want("the second", f.step(&op, 0), f.member(2, 1).ID, "")
	f.done = &operation.Done{Err: "no votes"}
	if f.step(&op, 0); !op.Refused || op.Outcome != "the master of shard 1 moved from n1:6379 to n2:6380; the master of shard 2 was not moved: no votes" || Moves(op)[1].Error == "" {
		t.Errorf("%+v", op)
	}
}

func TestWaitsForTheEngineAndGoesOn(t *testing.T) {
	f, op := newFixture(1), New("r", "ann", at.Now(), at.Group, 1, 2)
	f.reports(1, 1).Stood = true
	if f.step(&op, 0); op.Phase != fleet.OperationRunning {
		t.Fatalf("its wait has no beginning: %+v", op)
	}
	if f.step(&op, 25*time.Second-1); !strings.Contains(op.Waits, "shard 1: it failed over recently") {
		t.Fatalf("%+v", op)
	}
	if s := f.step(&op, 25*time.Second); s.Job != nil || f.step(&op, 0).Job.To != f.member(2, 1).ID {
		t.Fatalf("%+v", op)
	}
	f.done = &operation.Done{}
	f.step(&op, 0)
	f.move(2, 1)
	if f.step(&op, 0); !op.Refused || !slices.EqualFunc(Moves(op), []bool{false, true}, func(m Move, moved bool) bool { return m.Moved == moved }) {
		t.Errorf("%+v", op)
	}
}

func TestNothingToDo(t *testing.T) {
	f := newFixture(1)
	for _, c := range []struct {
		edit func(*fleet.Group)
		want string
	}{
		{func(*fleet.Group) {}, "false no master had to move"},
		{func(g *fleet.Group) { g.Phase = fleet.PhaseStarting }, "true the group is not a serving cluster"},
		{func(g *fleet.Group) { g.Phase, g.Cluster = fleet.PhaseServing, nil }, "true the group is not a serving cluster"},
	} {
		at.EditGroup(f.State, c.edit)
		op := New("r", "ann", f.Now, at.Group)
		if f.step(&op, 0); !strings.HasPrefix(fmt.Sprint(op.Refused, " ", op.Outcome), c.want) || !Kind().Brief || !Kind().KeepsSpec {
			t.Errorf("%+v", op)
		}
	}
}
