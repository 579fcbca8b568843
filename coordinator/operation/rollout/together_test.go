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
func (to *town) announced(id string, nth int) fleet.Window {
	to.t.Helper()
	to.until("the announcement", func() bool { return len(to.W.Requests[id].Windows) == nth })
	return to.W.Requests[id].Windows[nth-1]
}

func (to *town) pause(id string) {
	r := to.W.Requests[id]
	r.Paused = "me"
	to.W.Requests[id] = r
}

func TestMastersTogether(t *testing.T) {
	to := newTown(t, "b", "c")
	id := to.ask(threads("2"), inAWindow)
	if words := kinds.All().Words(to.W.Requests[id]); !strings.HasSuffix(words, ", all masters in a window of 10s") {
		t.Error(words)
	}
	to.until("two groups wait", func() bool {
		return strings.HasPrefix(to.W.Requests[id].Waits, "0 of 3 groups are done, 2 have one server left, 0 failed; c: ")
	})
	win := to.announced(id, 1)
	at := win.Opens.Format(time.DateTime)
	if !win.Opens.Equal(to.Now.Add(notice)) || len(to.starts) != 6 || to.measured() > 0 {
		t.Fatalf("%+v at %s, after the starts %q", win, to.Now, to.starts)
	}
	for i, name := range []string{"main", "b", "c"} {
		if e := to.Told[len(to.Told)-3+i]; e.Group != name || e.What != "the master of group "+name+" will switch within 10s from "+at+" UTC" {
			t.Errorf("%+v", e)
		}
	}
	to.says(id, "the masters of main, b, c will switch within 10s from "+at+" UTC")
	to.mostDown, to.mostActive = 0, 0
	to.phase(id, fleet.OperationDone)
	if !slices.EqualFunc(to.movedAt, slices.Repeat([]time.Time{win.Opens}, 3), time.Time.Equal) || len(to.starts) != 9 || to.mostDown != 2 || to.mostActive != 2 {
		t.Errorf("moved at %v; started %q, %d at once in %d groups", to.movedAt, to.starts, to.mostDown, to.mostActive)
	}
	to.says(id, "the servers of main, b, c are running with the settings in the spec; 3 masters switched in the window of "+at+" UTC, the last one 0s after the first")
}

// TestAMasterThatMissesItsWindow checks that switchovers are retried only within the window, and
// that resuming schedules a new one.
func TestAMasterThatMissesItsWindow(t *testing.T) {
	to := newTown(t, "b")
	to.stuck = []string{"b"}
	id := to.ask(threads("2"), inAWindow)
	win := to.announced(id, 1)
	to.wait(notice + time.Second)
	why := "b: the master did not switch within the window (stuck)"
	to.says(id, "1 of 2 masters have switched; "+why)
	to.halts(id, "halted: "+why+"; roll back with redfleet spec revert")
	var tries []time.Duration
	for _, at := range to.movedAt {
		tries = append(tries, at.Sub(win.Opens))
	}
	if got := fmt.Sprint(tries, to.Now.Sub(win.Closes), len(to.starts)); got != "[0s 0s 3s 6s 9s] 10s 4" {
		t.Errorf("the tries, the halt, the starts: %s", got)
	}
	to.resume(id)
	second := to.announced(id, 2)
	to.stuck, to.Master = nil, "n1"
	to.phase(id, fleet.OperationDone)
	to.says(id, "the servers of main, b are running with the settings in the spec; 1 master switched in the window of "+win.Opens.Format(time.DateTime)+
		" UTC; 1 master switched in the window of "+second.Opens.Format(time.DateTime)+" UTC")
}

// TestAWindowThatPassesUnused checks that a new window is announced only once the groups are
// healthy.
func TestAWindowThatPassesUnused(t *testing.T) {
	t.Run("in a pause", func(t *testing.T) {
		to := newTown(t)
		id := to.ask(threads("2"), inAWindow)
		to.announced(id, 1)
		to.pause(id)
		to.wait(notice + window - time.Second)
		to.resume(id)
		to.announced(id, 2)
		to.pause(id)
		to.wait(notice + 3*window)
		to.resume(id)
		if to.announced(id, 3); len(to.moves) > 0 {
			t.Errorf("moved at %v", to.movedAt)
		}
		to.phase(id, fleet.OperationDone)
		if got := to.W.Requests[id].Outcome; strings.Count(got, "window") != 1 {
			t.Error(got)
		}
	})
	t.Run("a replica is lost", func(t *testing.T) {
		to := newTown(t)
		id := to.ask(threads("2"), inAWindow)
		to.announced(id, 1)
		to.Dead["n3"] = true
		to.wait(notice)
		to.says(id, "0 of 1 masters have switched; main: the master did not switch within the window (check reports is failing)")
		if to.halts(id, "timed out after 1m: check reports is failing"); len(to.moves) > 0 || len(to.W.Requests[id].Windows) != 1 {
			t.Errorf("moved at %v; %+v", to.movedAt, to.W.Requests[id].Windows)
		}
	})
}

// opened returns a town and the ID of a rollout whose window opens now.
func opened(t *testing.T, more ...string) (*town, string) {
	to := newTown(t, more...)
	id := to.ask(threads("2"), func(r *fleet.Rollout) { inAWindow(r); r.MaxUnavailable = fleet.MaxUnavailable })
	to.Now = to.announced(id, 1).Opens
	to.W.Now = to.Now
	return to, id
}

// answers completes the next step's switchovers, calls end on each, and returns their count.
func (to *town) answers(end func(i int, r *fleet.Operation)) int {
	s, _ := to.Next(operation.Options{ID: to.id})
	s.Requests = slices.DeleteFunc(s.Requests, func(r fleet.Operation) bool { return r.Kind != fleet.OperationFailover })
	for i := range s.Requests {
		s.Requests[i].Phase, s.Requests[i].Since = fleet.OperationDone, to.Now
		end(i, &s.Requests[i])
	}
	to.Take(s)
	return len(s.Requests)
}

// TestTheSpan checks that the reported span comes from the switchover results, and that late
// reports cause no second switchover.
func TestTheSpan(t *testing.T) {
	to, id := opened(t, "b", "c")
	to.answers(func(i int, r *fleet.Operation) {
		if i > 0 { // a new leader took over the first, so it has no timestamp
			r.Result, _ = json.Marshal(failover.Result{At: to.Now.Add(time.Duration(i) * 700 * time.Millisecond)})
		}
		if !to.W.Awaited(*r) {
			t.Error("it may be dropped before it is read")
		}
	})
	to.wait(window + 5*time.Second)
	to.Master = "n2"
	to.phase(id, fleet.OperationDone)
	if r := to.W.Requests[id]; len(to.moves) > 0 || !strings.HasSuffix(r.Outcome, "the last one 1.4s after the first") || to.W.Awaited(fleet.Operation{Part: id}) {
		t.Errorf("moved from %q; %+v", to.moves, r)
	}
}

func TestALossInTheWindowHalts(t *testing.T) {
	to, id := opened(t, "b")
	to.answers(func(i int, r *fleet.Operation) {
		if r.Refused, r.Outcome = true, "no"; i == 1 {
			r.Result = json.RawMessage(`{"lossy":true}`)
		}
	})
	to.Now = to.Now.Add(5 * time.Second)
	if to.halts(id, "halted: b: a switchover may have lost writes (no);"); len(to.moves) > 0 {
		t.Errorf("moved from %q", to.moves)
	}
	to.resume(id)
	to.phase(id, fleet.OperationDone)
}

// TestAFailoverAfterItsWindow checks that a switchover does not start late, even if inherited from
// a previous leader.
func TestAFailoverAfterItsWindow(t *testing.T) {
	for _, phase := range []fleet.OperationPhase{fleet.OperationPending, fleet.OperationRunning} {
		to, id := opened(t)
		to.answers(func(_ int, r *fleet.Operation) { r.Phase = phase })
		to.Now = to.Now.Add(window - time.Second)
		if to.halts(id, "the master did not switch within the window (the "); len(to.moves) > 0 {
			t.Errorf("%s: moved from %q", phase, to.moves)
		}
	}
}

// TestAWindowOfManyGroups checks that each step fits in a transaction and a halt lists at most five
// groups.
func TestAWindowOfManyGroups(t *testing.T) {
	for groups, want := range map[int]string{5: "5 0 5 5 ", operation.AtOnce + 1: "50 1 5 51 46 more (see redfleet events)"} {
		if got := missedBy(t, groups); got != want+"\n" {
			t.Errorf("of %d groups the failovers of two steps, the groups named, the events and the rest: %q", groups, got)
		}
	}
}

func missedBy(t *testing.T, groups int) string {
	to, id := opened(t)
	g, rec, r := to.W.Spec.Spec.Groups[0], to.W.Groups["main"], to.W.Requests[id]
	for i := range groups - 1 {
		g.Name = fmt.Sprint("g", i)
		rec.Name, rec.ID, g.Sentinel.MasterName = g.Name, g.Name, g.Name
		to.W.Spec.Spec.Groups, to.W.Groups[g.Name], r.Groups = append(to.W.Spec.Spec.Groups, g), rec, append(r.Groups, g.Name)
	}
	to.W.Requests[id] = r
	for to.Plan() {
	}
	to.Report()
	done := func(int, *fleet.Operation) {}
	first, second := to.answers(done), to.answers(done)
	to.W.Now = to.Now.Add(2 * window)
	s, _ := to.Next(operation.Options{})
	waits, _, _ := strings.Cut(s.Requests[0].Waits, "; roll back with redfleet spec revert")
	_, rest, _ := strings.Cut(waits, "; and ")
	return fmt.Sprintln(first, second, strings.Count(waits, "the master did not switch"), len(s.Events), rest)
}

// TestAWindowBesideAFailure checks that up to MaxFailures, other groups still switch over, unless a
// group is queued behind MaxUnavailable.
func TestAWindowBesideAFailure(t *testing.T) {
	for _, tc := range []struct {
		more        []string
		most, moves int
	}{{[]string{"b", "c"}, 1, 0}, {[]string{"b", "c"}, 2, 2}, {[]string{"b"}, 1, 1}} {
		to := newTown(t, tc.more...)
		to.stuck = []string{"b"}
		to.halts(to.ask(fleet.Directives{fatal: {"b"}}, func(r *fleet.Rollout) { inAWindow(r); r.MaxFailures, r.MaxUnavailable = 1, tc.most }), "b: the server on n2")
		if len(to.moves) != tc.moves {
			t.Errorf("%+v: moved from %q", tc, to.moves)
		}
	}
}

// TestGoingBackBeforeTheWindow checks that a rollback restarts replicas a few groups at a time,
// without switchovers.
func TestGoingBackBeforeTheWindow(t *testing.T) {
	to := newTown(t, "b", "c")
	to.announced(to.ask(threads("2"), inAWindow), 1)
	to.phase(to.ask(nil, inAWindow), fleet.OperationDone)
	if len(to.starts) != 12 || len(to.moves) > 0 || to.mostActive != 2 {
		t.Errorf("started %q in %d groups at once, moved from %q", to.starts, to.mostActive, to.moves)
	}
}
