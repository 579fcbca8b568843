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

// town is a cluster whose reports the test controls.
type town struct {
	t *testing.T
	w fleet.State
	// job is the current job, and done its result.
	job  *operation.Job
	done *operation.Done
	told []string
}

func newTown(t *testing.T, nodes, shards, replicas int) *town {
	to := &town{t: t, w: at.HealthyCluster(nodes, shards, replicas)}
	to.w.Requests = map[string]fleet.Operation{}
	return to
}

func (to *town) spec() *fleet.GroupSpec { return &to.w.Spec.Spec.Groups[0] }

func (to *town) ask(id string, kind fleet.OperationKind, c fleet.ClusterOperation) {
	r := operation.New(id, "test", to.w.Now, kind, []string{at.Group})
	r.Cluster = c
	to.w.Requests[id] = r
}

// scale requests a shard count and, optionally, a new node list.
func (to *town) scale(id string, shards int, nodes ...string) {
	if to.spec().Shards = shards; len(nodes) > 0 {
		to.spec().Nodes = nodes
	}
	to.ask(id, fleet.OperationScale, fleet.ClusterOperation{})
}

func (to *town) edit(id string, edit func(*fleet.Operation)) {
	r := to.w.Requests[id]
	edit(&r)
	to.w.Requests[id] = r
}

// step applies the next step and reports whether one was due.
func (to *town) step() bool {
	to.t.Helper()
	before, _ := json.Marshal(to.w)
	switchover := shardfailover.Kind()
	switchover.Own = nil
	kinds := append(scaling.Kinds(), switchover)
	s, due := kinds.Next(to.w, operation.Options{ID: func() string { return "s" + fmt.Sprint(len(to.w.Requests)) }, Job: func(r fleet.Operation) (*operation.Done, bool) {
		if to.done != nil && to.job.For.ID == r.ID && to.job.For.Cluster.Round == r.Cluster.Round {
			return to.done, false
		}
		return nil, to.job != nil && to.done == nil
	}})
	if after, _ := json.Marshal(to.w); string(before) != string(after) {
		to.t.Fatal("a step changed the records that it was given")
	}
	if !due {
		return false
	}
	for _, r := range s.Requests {
		to.w.Requests[r.ID] = r
	}
	for _, g := range s.Groups {
		to.w.Groups[g.Name] = g
	}
	for _, e := range s.Events {
		to.told = append(to.told, e.What)
	}
	if s.Job != nil {
		to.job, to.done = s.Job, nil
	}
	return true
}

// is applies all due steps and compares the operation's status with want. A running job appears in
// brackets.
func (to *town) is(id, want string) {
	to.t.Helper()
	for n := 0; to.step(); n++ {
		if n > 20 {
			to.t.Fatalf("no end of steps: %+v", to.w.Requests)
		}
	}
	r := to.w.Requests[id]
	got := fmt.Sprintf("%s: %s%s", r.Phase, r.Waits, r.Outcome)
	if to.job != nil && to.done == nil {
		seat, _, _ := at.Layout(to.w).Member(to.job.To)
		got += strings.Replace(fmt.Sprintf(" [%s %s]", to.job.Task, seat.Name()), " :0", "", 1)
	}
	if start, open := strings.CutSuffix(want, "…"); got != want && (!open || !strings.HasPrefix(got, start)) {
		to.t.Fatalf("%s is\n%s\nwant\n%s", id, got, want)
	}
}

// follow simulates the agents applying the layout.
func (to *town) follow() { at.Relayout(to.w, at.Layout(to.w)) }

func (to *town) end(err string, result any) {
	b, _ := json.Marshal(result)
	codes := map[string]fleet.Code{"cannot be moved: a key": fleet.CodeCannotMove, "a transfer of keys timed out": fleet.CodeTransferTimeout}
	to.done = &operation.Done{Task: to.job.Task, Err: err, Code: codes[err], Result: b}
}

// endMoves completes the job's slot moves and updates the reports.
func (to *town) endMoves() {
	n := scaling.Count(to.job.For.Cluster.Moves)
	to.end("", fleet.SlotProgress{Slots: n, Of: n, Keys: 7, Took: fleet.Duration(2400 * time.Millisecond)})
	to.showMoves()
}

func (to *town) showMoves() {
	for _, m := range to.job.For.Cluster.Moves {
		at.MoveSlots(to.w, m.Slots, m.To)
	}
}

func (to *town) later(d time.Duration) { to.w.Now = to.w.Now.Add(d) }

func (to *town) says(shard, seat int) *fleet.ClusterReport {
	return at.Says(to.w, at.Seat(to.w, shard, seat))
}

func (to *town) report(node string, edit func(*fleet.Report)) {
	at.Edit(to.w, node, func(r *fleet.ReportRecord) { edit(&r.Report) })
}

func (to *town) silence(node string) {
	at.Edit(to.w, node, func(r *fleet.ReportRecord) { r.Alive = false })
}

func (to *town) drain(node string) {
	goal := to.w.Goals[node]
	goal.Drained = &fleet.Drain{}
	to.w.Goals[node] = goal
}

// empty moves all slots of shard to shard 1.
func (to *town) empty(shard int) { at.MoveSlots(to.w, at.Says(to.w, at.Master(to.w, shard)).Slots, 1) }

func (to *town) tells(want ...string) {
	to.t.Helper()
	if !slices.Equal(to.told, want) {
		to.t.Errorf("events: %q", to.told)
	}
}

func slotsOf(text string) fleet.Slots {
	s, _ := fleet.ParseSlots(text)
	return s
}
