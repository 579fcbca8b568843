package rollout_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/fleet"
)

// notice exceeds the deadline, which must not apply while a group waits for its window.
const window, notice = 10 * time.Second, 90 * time.Second

func inAWindow(r *fleet.Rollout) {
	r.MastersTogether, r.Notice = fleet.Duration(window), fleet.Duration(notice)
}

// announced waits for the nth window.
func (f *fixture) announced(id string, nth int) fleet.Window {
	f.t.Helper()
	f.until("the announcement", func() bool { return len(f.W.Operations[id].Windows) == nth })
	return f.W.Operations[id].Windows[nth-1]
}

func (f *fixture) pause(id string) {
	op := f.W.Operations[id]
	op.Paused = "me"
	f.W.Operations[id] = op
}

func TestMastersTogether(t *testing.T) {
	f := newFixture(t, "b", "c")
	id := f.ask(threads("2"), inAWindow)
	if words := kinds.All().Describe(f.W.Operations[id]); !strings.HasSuffix(words, ", all masters in a window of 10s") {
		t.Error(words)
	}
	f.until("two groups wait", func() bool {
		return strings.HasPrefix(f.W.Operations[id].Waits, "0 of 3 groups are done, 2 have one server left, 0 failed; c: ")
	})
	win := f.announced(id, 1)
	at := win.Opens.Format(time.DateTime)
	if !win.Opens.Equal(f.Now.Add(notice)) || len(f.starts) != 6 || f.measured() > 0 {
		t.Fatalf("%+v at %s, after the starts %q", win, f.Now, f.starts)
	}
	for i, name := range []string{"main", "b", "c"} {
		if e := f.Events[len(f.Events)-3+i]; e.Group != name || e.What != "the master of group "+name+" will switch within 10s from "+at+" UTC" {
			t.Errorf("%+v", e)
		}
	}
	f.reports(id, "the masters of main, b, c will switch within 10s from "+at+" UTC")
	f.mostDown, f.mostActive = 0, 0
	f.phase(id, fleet.OperationDone)
	if !slices.EqualFunc(f.movedAt, slices.Repeat([]time.Time{win.Opens}, 3), time.Time.Equal) || len(f.starts) != 9 || f.mostDown != 2 || f.mostActive != 2 {
		t.Errorf("moved at %v; started %q, %d at once in %d groups", f.movedAt, f.starts, f.mostDown, f.mostActive)
	}
	f.reports(id, "the servers of main, b, c are running with the settings in the spec; 3 masters switched in the window of "+at+" UTC, the last one 0s after the first")
}

// TestAMasterThatMissesItsWindow checks that switchovers are retried only within the window, and
// that resuming schedules a new one.
func TestAMasterThatMissesItsWindow(t *testing.T) {
	f := newFixture(t, "b")
	f.stuck = []string{"b"}
	id := f.ask(threads("2"), inAWindow)
	win := f.announced(id, 1)
	f.wait(notice + time.Second)
	why := "b: the master did not switch within the window (stuck)"
	f.reports(id, "1 of 2 masters have switched; "+why)
	f.halts(id, "halted: "+why+"; roll back with redfleet spec revert")
	var tries []time.Duration
	for _, at := range f.movedAt {
		tries = append(tries, at.Sub(win.Opens))
	}
	if got := fmt.Sprint(tries, f.Now.Sub(win.Closes), len(f.starts)); got != "[0s 0s 3s 6s 9s] 10s 4" {
		t.Errorf("the tries, the halt, the starts: %s", got)
	}
	f.resume(id)
	second := f.announced(id, 2)
	f.stuck, f.Master = nil, "n1"
	f.phase(id, fleet.OperationDone)
	f.reports(id, "the servers of main, b are running with the settings in the spec; 1 master switched in the window of "+win.Opens.Format(time.DateTime)+
		" UTC; 1 master switched in the window of "+second.Opens.Format(time.DateTime)+" UTC")
}

// TestAWindowThatPassesUnused checks that a new window is announced only once the groups are
// healthy.
func TestAWindowThatPassesUnused(t *testing.T) {
	t.Run("in a pause", func(t *testing.T) {
		f := newFixture(t)
		id := f.ask(threads("2"), inAWindow)
		f.announced(id, 1)
		f.pause(id)
		f.wait(notice + window - time.Second)
		f.resume(id)
		f.announced(id, 2)
		f.pause(id)
		f.wait(notice + 3*window)
		f.resume(id)
		if f.announced(id, 3); len(f.moves) > 0 {
			t.Errorf("moved at %v", f.movedAt)
		}
		f.phase(id, fleet.OperationDone)
		if got := f.W.Operations[id].Outcome; strings.Count(got, "window") != 1 {
			t.Error(got)
		}
	})
	t.Run("a replica is lost", func(t *testing.T) {
		f := newFixture(t)
		id := f.ask(threads("2"), inAWindow)
		f.announced(id, 1)
		f.Dead["n3"] = true
		f.wait(notice)
		f.reports(id, "0 of 1 masters have switched; main: the master did not switch within the window (check reports is failing)")
		if f.halts(id, "timed out after 1m: check reports is failing"); len(f.moves) > 0 || len(f.W.Operations[id].Windows) != 1 {
			t.Errorf("moved at %v; %+v", f.movedAt, f.W.Operations[id].Windows)
		}
	})
}

// opened returns a fixture and the ID of a rollout whose window opens now.
func opened(t *testing.T, more ...string) (*fixture, string) {
	f := newFixture(t, more...)
	id := f.ask(threads("2"), func(r *fleet.Rollout) { inAWindow(r); r.MaxUnavailable = fleet.MaxUnavailable })
	f.Now = f.announced(id, 1).Opens
	f.W.Now = f.Now
	return f, id
}

// answers completes the next step's switchovers, calls end on each, and returns their count.
func (f *fixture) answers(end func(i int, op *fleet.Operation)) int {
	s, _ := f.Next(operation.Options{ID: f.id})
	s.Operations = slices.DeleteFunc(s.Operations, func(op fleet.Operation) bool { return op.Kind != fleet.OperationFailover })
	for i := range s.Operations {
		s.Operations[i].Phase, s.Operations[i].Since = fleet.OperationDone, f.Now
		end(i, &s.Operations[i])
	}
	f.Take(s)
	return len(s.Operations)
}

// TestTheSpan checks that the reported span comes from the switchover results, and that late
// reports cause no second switchover.
func TestTheSpan(t *testing.T) {
	f, id := opened(t, "b", "c")
	f.answers(func(i int, op *fleet.Operation) {
		if i > 0 { // a new leader took over the first, so it has no timestamp
			op.Result, _ = json.Marshal(failover.Result{At: f.Now.Add(time.Duration(i) * 700 * time.Millisecond)})
		}
		if !f.W.Awaited(*op) {
			t.Error("it may be dropped before it is read")
		}
	})
	f.wait(window + 5*time.Second)
	f.Master = "n2"
	f.phase(id, fleet.OperationDone)
	if op := f.W.Operations[id]; len(f.moves) > 0 || !strings.HasSuffix(op.Outcome, "the last one 1.4s after the first") || f.W.Awaited(fleet.Operation{Part: id}) {
		t.Errorf("moved from %q; %+v", f.moves, op)
	}
}

func TestALossInTheWindowHalts(t *testing.T) {
	f, id := opened(t, "b")
	f.answers(func(i int, op *fleet.Operation) {
		if op.Refused, op.Outcome = true, "no"; i == 1 {
			op.Result = json.RawMessage(`{"lossy":true}`)
		}
	})
	f.Now = f.Now.Add(5 * time.Second)
	if f.halts(id, "halted: b: a switchover may have lost writes (no);"); len(f.moves) > 0 {
		t.Errorf("moved from %q", f.moves)
	}
	f.resume(id)
	f.phase(id, fleet.OperationDone)
}

// TestAFailoverAfterItsWindow checks that a switchover does not start late, even if inherited from
// a previous leader.
func TestAFailoverAfterItsWindow(t *testing.T) {
	for _, phase := range []fleet.OperationPhase{fleet.OperationPending, fleet.OperationRunning} {
		f, id := opened(t)
		f.answers(func(_ int, op *fleet.Operation) { op.Phase = phase })
		f.Now = f.Now.Add(window - time.Second)
		if f.halts(id, "the master did not switch within the window (the "); len(f.moves) > 0 {
			t.Errorf("%s: moved from %q", phase, f.moves)
		}
	}
}

// TestAWindowOfManyGroups checks that each step fits in a transaction and a halt lists at most five
// groups.
func TestAWindowOfManyGroups(t *testing.T) {
	for groups, want := range map[int]missedWindow{
		5:                    {firstStep: 5, named: 5, events: 5},
		operation.AtOnce + 1: {firstStep: 50, secondStep: 1, named: 5, events: 51, rest: "46 more (see redfleet events)"},
	} {
		if got := missedBy(t, groups); got != want {
			t.Errorf("%d groups: got %+v, want %+v", groups, got, want)
		}
	}
}

// missedWindow describes a window in which no master switched.
type missedWindow struct {
	// firstStep and secondStep count the switchovers that each step requested.
	firstStep, secondStep int
	// named counts the groups that the halt names, and rest is its summary of the others.
	named  int
	rest   string
	events int
}

func missedBy(t *testing.T, groups int) missedWindow {
	f, id := opened(t)
	g, rec, op := f.W.Spec.Spec.Groups[0], f.W.Groups["main"], f.W.Operations[id]
	for i := range groups - 1 {
		g.Name = fmt.Sprint("g", i)
		rec.Name, rec.ID, g.Sentinel.MasterName = g.Name, g.Name, g.Name
		f.W.Spec.Spec.Groups, f.W.Groups[g.Name], op.Groups = append(f.W.Spec.Spec.Groups, g), rec, append(op.Groups, g.Name)
	}
	f.W.Operations[id] = op
	for f.Plan() {
	}
	f.Report()
	done := func(int, *fleet.Operation) {}
	first, second := f.answers(done), f.answers(done)
	f.W.Now = f.Now.Add(2 * window)
	s, _ := f.Next(operation.Options{})
	waits, _, _ := strings.Cut(s.Operations[0].Waits, "; roll back with redfleet spec revert")
	_, rest, _ := strings.Cut(waits, "; and ")
	named := strings.Count(waits, "the master did not switch")
	return missedWindow{firstStep: first, secondStep: second, named: named, rest: rest, events: len(s.Events)}
}

// TestAWindowAlongsideAFailure checks that up to MaxFailures, other groups still switch over, unless a
// group is queued behind MaxUnavailable.
func TestAWindowAlongsideAFailure(t *testing.T) {
	for _, tc := range []struct {
		more        []string
		most, moves int
	}{{[]string{"b", "c"}, 1, 0}, {[]string{"b", "c"}, 2, 2}, {[]string{"b"}, 1, 1}} {
		f := newFixture(t, tc.more...)
		f.stuck = []string{"b"}
		f.halts(f.ask(fleet.Directives{fatal: {"b"}}, func(r *fleet.Rollout) { inAWindow(r); r.MaxFailures, r.MaxUnavailable = 1, tc.most }), "b: the server on n2")
		if len(f.moves) != tc.moves {
			t.Errorf("%+v: moved from %q", tc, f.moves)
		}
	}
}

// TestGoingBackBeforeTheWindow checks that a rollback restarts replicas a few groups at a time,
// without switchovers.
func TestGoingBackBeforeTheWindow(t *testing.T) {
	f := newFixture(t, "b", "c")
	f.announced(f.ask(threads("2"), inAWindow), 1)
	f.phase(f.ask(nil, inAWindow), fleet.OperationDone)
	if len(f.starts) != 12 || len(f.moves) > 0 || f.mostActive != 2 {
		t.Errorf("started %q in %d groups at once, moved from %q", f.starts, f.mostActive, f.moves)
	}
}
