package scaling_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/scaling"
	"github.com/redfleet/redfleet/coordinator/operation/shardfailover"
	"github.com/redfleet/redfleet/internal/fleet"
)

// fixture is a cluster whose reports the test controls.
type fixture struct {
	t     *testing.T
	state fleet.State
	// job is the current job, and done its result.
	job      *operation.Job
	done     *operation.Done
	messages []string
}

func newFixture(t *testing.T, nodes, shards, replicas int) *fixture {
	f := &fixture{t: t, state: at.HealthyCluster(nodes, shards, replicas)}
	f.state.Operations = map[string]fleet.Operation{}
	return f
}

func (f *fixture) spec() *fleet.GroupSpec { return &f.state.Spec.Spec.Groups[0] }

func (f *fixture) ask(id string, kind fleet.OperationKind, c fleet.ClusterOperation) {
	op := operation.New(id, "test", f.state.Now, kind, []string{at.Group})
	op.Cluster = c
	f.state.Operations[id] = op
}

// scale requests a shard count and, optionally, a new node list.
func (f *fixture) scale(id string, shards int, nodes ...string) {
	if f.spec().Shards = shards; len(nodes) > 0 {
		f.spec().Nodes = nodes
	}
	f.ask(id, fleet.OperationScale, fleet.ClusterOperation{})
}

func (f *fixture) edit(id string, edit func(*fleet.Operation)) {
	op := f.state.Operations[id]
	edit(&op)
	f.state.Operations[id] = op
}

// step applies the next step and reports whether one was due.
func (f *fixture) step() bool {
	f.t.Helper()
	before, _ := json.Marshal(f.state)
	switchover := shardfailover.Kind()
	switchover.Own = nil
	kinds := append(scaling.Kinds(), switchover)
	s, due := kinds.Next(f.state, operation.Options{ID: func() string { return "s" + fmt.Sprint(len(f.state.Operations)) }, Job: func(op fleet.Operation) (*operation.Done, bool) {
		if f.done != nil && f.job.For.ID == op.ID && f.job.For.Cluster.Round == op.Cluster.Round {
			return f.done, false
		}
		return nil, f.job != nil && f.done == nil
	}})
	if after, _ := json.Marshal(f.state); string(before) != string(after) {
		f.t.Fatal("a step changed the records that it was given")
	}
	if !due {
		return false
	}
	for _, op := range s.Operations {
		f.state.Operations[op.ID] = op
	}
	for _, g := range s.Groups {
		f.state.Groups[g.Name] = g
	}
	for _, e := range s.Events {
		f.messages = append(f.messages, e.What)
	}
	if s.Job != nil {
		f.job, f.done = s.Job, nil
	}
	return true
}

// is applies all due steps and compares the operation's status with want. A running job appears in
// brackets.
func (f *fixture) is(id, want string) {
	f.t.Helper()
	for n := 0; f.step(); n++ {
		if n > 20 {
			f.t.Fatalf("no end of steps: %+v", f.state.Operations)
		}
	}
	op := f.state.Operations[id]
	got := fmt.Sprintf("%s: %s%s", op.Phase, op.Waits, op.Outcome)
	if f.job != nil && f.done == nil {
		member, _, _ := at.Layout(f.state).Member(f.job.To)
		got += strings.Replace(fmt.Sprintf(" [%s %s]", f.job.Task, member.Name()), " :0", "", 1)
	}
	if start, open := strings.CutSuffix(want, "…"); got != want && (!open || !strings.HasPrefix(got, start)) {
		f.t.Fatalf("%s is\n%s\nwant\n%s", id, got, want)
	}
}

// follow simulates the agents applying the layout.
func (f *fixture) follow() { at.Relayout(f.state, at.Layout(f.state)) }

func (f *fixture) end(err string, result any) {
	b, _ := json.Marshal(result)
	codes := map[string]fleet.Code{"cannot be moved: a key": fleet.CodeCannotMove, "a transfer of keys timed out": fleet.CodeTransferTimeout}
	f.done = &operation.Done{Task: f.job.Task, Err: err, Code: codes[err], Result: b}
}

// endMoves completes the job's slot moves and updates the reports.
func (f *fixture) endMoves() {
	n := scaling.Count(f.job.For.Cluster.Moves)
	f.end("", fleet.SlotProgress{Slots: n, Of: n, Keys: 7, Took: fleet.Duration(2400 * time.Millisecond)})
	f.showMoves()
}

func (f *fixture) showMoves() {
	for _, m := range f.job.For.Cluster.Moves {
		at.MoveSlots(f.state, m.Slots, m.To)
	}
}

func (f *fixture) later(d time.Duration) { f.state.Now = f.state.Now.Add(d) }

func (f *fixture) reports(shard, member int) *fleet.ClusterReport {
	return at.ClusterReport(f.state, at.ShardMember(f.state, shard, member))
}

func (f *fixture) report(node string, edit func(*fleet.Report)) {
	at.Edit(f.state, node, func(r *fleet.ReportRecord) { edit(&r.Report) })
}

func (f *fixture) silence(node string) {
	at.Edit(f.state, node, func(r *fleet.ReportRecord) { r.Alive = false })
}

func (f *fixture) drain(node string) {
	goal := f.state.Goals[node]
	goal.Drained = &fleet.Drain{}
	f.state.Goals[node] = goal
}

// empty moves all slots of shard to shard 1.
func (f *fixture) empty(shard int) {
	at.MoveSlots(f.state, at.ClusterReport(f.state, at.Master(f.state, shard)).Slots, 1)
}

func (f *fixture) reportsAll(want ...string) {
	f.t.Helper()
	if !slices.Equal(f.messages, want) {
		f.t.Errorf("events: %q", f.messages)
	}
}

func slotsOf(text string) fleet.Slots {
	s, _ := fleet.ParseSlots(text)
	return s
}
