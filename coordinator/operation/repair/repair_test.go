package repair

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

func options(done *operation.Done, busy bool, shown time.Duration) operation.Options {
	return operation.Options{ID: func() string { return "new" }, Job: func(fleet.Operation) (*operation.Done, bool) { return done, busy },
		Shown: func(string, string) time.Duration { return shown }}
}

func TestSteps(t *testing.T) {
	state := at.HealthyCluster(3, 3, 1)
	at.Layout(state).Retired = []string{"old"}
	kinds := operation.Kinds{Kind()}
	step := func(op fleet.Operation, done *operation.Done, busy bool) (operation.Step, bool) {
		state.Operations = map[string]fleet.Operation{op.ID: op, "a": {ID: "a", Kind: fleet.OperationRepair, Phase: fleet.OperationDone}}
		return kinds.Next(state, options(done, busy, 0))
	}
	op := New("r", "ann", state.Now, at.Group, fleet.RepairChoice{Keep: 2})
	if s, _ := step(op, nil, true); s.Job != nil || s.Operations[0].Waits == "" || kinds.Describe(op) != "repair of cluster main" || !Kind().Brief || !Kind().KeepsSpec {
		t.Errorf("during another job: %+v", s)
	}
	s, _ := step(op, nil, false)
	if op = s.Operations[0]; op.Phase != fleet.OperationRunning || s.Job.Task != operation.TaskRepair || s.Job.For.Cluster.Choice.Keep != 2 {
		t.Fatalf("%+v", s)
	}
	if _, due := step(op, nil, true); due {
		t.Error("it does not wait for its job")
	}
	if s, _ := step(op, nil, false); s.Job == nil {
		t.Error("the next coordinator does not do the job again")
	}
	for want, c := range map[string]struct {
		result Result
		err    string
	}{
		"false 0 no problems found":    {},
		"false 1 x: y":                 {result: Result{Repaired: []Finding{{What: "x", Repair: "y"}}, Retire: []string{"z"}}},
		"true 0 not repaired: x":       {result: Result{Left: []Finding{{What: "x"}}}},
		"true 1 x: y; does not answer": {Result{Repaired: []Finding{{What: "x", Repair: "y"}}}, "does not answer"},
	} {
		b, _ := json.Marshal(c.result)
		s, _ := step(op, &operation.Done{Result: b, Err: c.err}, false)
		end := s.Operations[0]
		if got := fmt.Sprint(end.Refused, " ", len(s.Events), " ", end.Outcome); got != want || end.Phase != fleet.OperationDone || ResultOf(end).Error != c.err || len(s.Groups) != len(c.result.Retire) {
			t.Errorf("%s, want %s: %+v", got, want, s)
		}
		if len(s.Groups) > 0 && (!slices.Equal(s.Groups[0].Cluster.Retired, []string{"old", "z"}) || len(at.Layout(state).Retired) != 1) {
			t.Errorf("retired: %v", s.Groups[0].Cluster.Retired)
		}
	}
	for _, change := range []func(*fleet.Group){func(g *fleet.Group) { g.Phase = fleet.PhaseStarting }, func(g *fleet.Group) { g.Phase, g.Cluster = fleet.PhaseServing, nil }} {
		at.EditGroup(state, change)
		if s, _ := step(op, nil, false); !s.Operations[0].Refused {
			t.Errorf("no cluster that serves: %+v", s)
		}
	}
}

func TestOwn(t *testing.T) {
	reports := func(state fleet.State, shard, n int) *fleet.ClusterReport {
		return at.ClusterReport(state, at.ShardMember(state, shard, n))
	}
	open := func(state fleet.State) { reports(state, 1, 0).Open = set("1") }
	repaired, _ := json.Marshal(Result{Repaired: []Finding{{}}})
	// after adds one past repair per letter: v had no effect, op was refused, m succeeded, o was
	// manual and had no effect.
	after := func(past string, ago time.Duration) func(fleet.State) {
		return func(state fleet.State) {
			open(state)
			state.Operations["0"] = fleet.Operation{Kind: fleet.OperationRepair, Groups: []string{"other"}}
			state.Operations["00"] = fleet.Operation{Kind: fleet.OperationScale, Groups: []string{at.Group}, Phase: fleet.OperationMoving}
			for i, how := range past {
				op := New(fmt.Sprint(i+1), fleet.ByAutoRepair, state.Now, at.Group, fleet.RepairChoice{})
				op.Phase, op.Since, op.Refused = fleet.OperationDone, state.Now.Add(-ago), how == 'r'
				if how == 'm' || how == 'r' {
					op.Result = repaired
				} else if how == 'o' {
					op.By = "ann"
				}
				state.Operations[op.ID] = op
			}
		}
	}
	// move adds a slot move whose last job ended an hour ago, and past repairs.
	move := func(op fleet.Operation, failures int, repairs string, ago time.Duration) func(fleet.State) {
		return func(state fleet.State) {
			after(repairs, ago)(state)
			reports(state, 1, 0).Open = nil
			op.Groups, op.Cluster = []string{at.Group}, fleet.ClusterOperation{Moves: []fleet.SlotMove{{}}, Failures: failures, Ended: state.Now.Add(-time.Hour)}
			state.Operations["00"] = op
		}
	}
	halted := fleet.Operation{Halted: true}
	haltedWith := func(edit func(*fleet.Operation)) func(fleet.State) {
		return func(state fleet.State) {
			move(halted, 0, "", 0)(state)
			op := state.Operations["00"]
			edit(&op)
			state.Operations["00"] = op
		}
	}
	for i, c := range []struct {
		harm func(fleet.State)
		due  bool
	}{
		{move(fleet.Operation{}, 1, "", 0), false},
		{move(fleet.Operation{Phase: fleet.OperationRemoving}, 0, "", 0), false},
		{move(fleet.Operation{Phase: fleet.OperationRemoving}, 1, "", 0), true},
		{move(fleet.Operation{Paused: "ann"}, 0, "", 0), false},
		{move(fleet.Operation{Paused: "ann"}, 1, "", 0), true},
		{move(fleet.Operation{Refused: true}, 1, "", 0), true},
		{move(halted, 0, "v", 2*time.Hour), true},
		{move(halted, 0, "r", time.Minute), true},
		{move(halted, 0, "v", time.Minute), false},
		{haltedWith(func(op *fleet.Operation) { op.Groups = []string{"other"} }), false},
		{haltedWith(func(op *fleet.Operation) { op.Cluster.Moves = nil }), false},
		{func(state fleet.State) {
			move(halted, 0, "", 0)(state)
			at.MoveSlots(state, reports(state, 2, 0).Slots, 3)
			at.StopMember(state, at.ShardMember(state, 2, 0))
		}, false},
		{func(fleet.State) {}, false},
		{open, true},
		{func(state fleet.State) {
			reports(state, 1, 0).Slots, reports(state, 1, 1).Slots = set("1-5460"), set("0")
		}, true},
		{func(state fleet.State) { reports(state, 1, 1).Open = set("1") }, false},
		{func(state fleet.State) { reports(state, 1, 0).Slots = set("1") }, true},
		{func(state fleet.State) {
			open(state)
			reports(state, 2, 0).Slots = reports(state, 2, 0).Slots.Lowest(5460)
		}, true},
		{func(state fleet.State) { reports(state, 1, 1).Map = "other" }, true},
		{func(state fleet.State) {
			reports(state, 1, 1).Map, reports(state, 1, 1).Missing = "other", []string{"x"}
		}, false},
		{func(state fleet.State) { open(state); at.StopMember(state, at.ShardMember(state, 2, 0)) }, false},
		{func(state fleet.State) {
			open(state)
			at.MoveSlots(state, reports(state, 2, 0).Slots, 3)
			at.StopMember(state, at.ShardMember(state, 2, 0))
		}, true},
		{func(state fleet.State) {
			open(state)
			at.EditGroup(state, func(g *fleet.Group) { g.Phase = fleet.PhaseStarting })
		}, false},
		{func(state fleet.State) { open(state); at.EditGroup(state, func(g *fleet.Group) { g.Cluster = nil }) }, false},
		{func(state fleet.State) {
			open(state)
			state.Operations["1"] = New("1", "ann", state.Now, at.Group, fleet.RepairChoice{})
		}, false},
		{func(state fleet.State) {
			open(state)
			state.Operations["1"] = fleet.Operation{Kind: fleet.OperationRepair, Groups: []string{at.Group}, Result: repaired}
		}, false},
		{after("vvmo", 3*time.Second), true}, {after("m", 3*time.Second-1), false},
		{after("mvr", 12*time.Second), true}, {after("mvr", 12*time.Second-1), false},
		{after("vvvvvvvv", 192*time.Second), true}, {after("vvvvvvvv", 192*time.Second-1), false},
	} {
		state := at.HealthyCluster(3, 3, 1)
		state.Operations = map[string]fleet.Operation{}
		state.Spec.Spec.Groups = append([]fleet.GroupSpec{{Name: "first"}}, state.Spec.Spec.Groups...)
		c.harm(state)
		if s, due := startAutomatic(state, options(nil, false, 3*time.Second)); due != c.due || due && (s.Operations[0].ID != "new" || s.Operations[0].Kind != fleet.OperationRepair) {
			t.Errorf("case %d: %v, %+v", i, due, s)
		}
		for _, o := range []operation.Options{options(nil, true, time.Hour), options(nil, false, 3*time.Second-1), {}} {
			if _, due := startAutomatic(state, o); due {
				t.Errorf("case %d: during a job, or too soon", i)
			}
		}
	}
}

// TestAutomaticRepairStops checks that automatic repair gives up on a fault with an event, and
// resumes for a new fault or after a manual repair.
func TestAutomaticRepairStops(t *testing.T) {
	codes := map[string]fleet.Code{"cannot be moved: a key": fleet.CodeCannotMove, "a transfer of keys timed out": fleet.CodeTransferTimeout}
	for err, want := range map[string]int{"cannot be moved: a key": 1, "a transfer of keys timed out": 3, "no answer": 8} {
		state := at.HealthyCluster(3, 3, 1)
		state.Operations = map[string]fleet.Operation{"zz": {ID: "zz", Kind: fleet.OperationRepair, Phase: fleet.OperationDone, Groups: []string{"other"}}}
		report := at.ClusterReport(state, at.ShardMember(state, 1, 0))
		report.Open = set("1")
		due := func() (operation.Step, bool) {
			state.Now = state.Now.Add(time.Hour)
			return startAutomatic(state, options(nil, false, time.Hour))
		}
		end := func(op fleet.Operation, err string) operation.Step {
			op.ID = fmt.Sprintf("%02d", len(state.Operations))
			s, _ := next(state, op, options(&operation.Done{Err: err, Code: codes[err]}, false, 0))
			state.Operations[op.ID] = s.Operations[0]
			return s
		}
		attempts, events := 0, []fleet.Event{}
		for s, again := due(); again && attempts <= want; s, again = due() {
			attempts, events = attempts+1, append(events, end(s.Operations[0], err).Events...)
		}
		if attempts != want || len(events) != 1 || !strings.HasPrefix(events[0].Why, err) || !strings.HasSuffix(events[0].Why, "redfleet cluster repair main") {
			t.Fatalf("%s: %d attempts, want %d: %+v", err, attempts, want, events)
		}
		manual := New("", "ann", state.Now, at.Group, fleet.RepairChoice{})
		for _, c := range []struct {
			what   string
			change func()
			due    bool
		}{
			{"other slots", func() { report.Open = set("2") }, true},
			{"a manual repair that failed", func() { report.Open = set("1"); events = end(manual, err).Events }, false},
			{"one that did not", func() { end(manual, "") }, true},
		} {
			c.change()
			if _, got := due(); got != c.due {
				t.Errorf("%s, after %s: due is %t", err, c.what, got)
			}
		}
		if len(events) > 0 {
			t.Errorf("a manual repair logs %+v", events)
		}
	}
}

// TestRepairLeavesSlotsThatTimedOut checks that repair does not resend the key that halted a slot
// move.
func TestRepairLeavesSlotsThatTimedOut(t *testing.T) {
	open := set("1")
	for i, c := range []struct {
		halted   bool
		timeouts int
		slots    faultySlots
		allowed  bool
	}{{true, 1, faultySlots{open: open}, false}, {false, 1, faultySlots{open: open}, true}, {true, 0, faultySlots{open: open}, true},
		{true, 1, faultySlots{set("2"), open}, true}, {true, 1, faultySlots{}, true}} {
		move := fleet.Operation{Kind: fleet.OperationReshard, Groups: []string{at.Group}, Halted: c.halted, Cluster: fleet.ClusterOperation{Timeouts: c.timeouts}}
		if _, allowed := nextAttempt(fleet.State{Operations: map[string]fleet.Operation{"a": move}}, at.Group, c.slots); allowed != c.allowed {
			t.Errorf("case %d: %t", i, allowed)
		}
	}
}

func TestTimeoutsBlockRepairsOfTheirGroupOnly(t *testing.T) {
	for group, want := range map[string]bool{at.Group: false, "other": true} {
		op := fleet.Operation{ID: "a", Kind: fleet.OperationRepair, By: fleet.ByAutoRepair, Groups: []string{group}, Halted: true, Cluster: fleet.ClusterOperation{Timeouts: 1}}
		if _, allowed := nextAttempt(fleet.State{Operations: map[string]fleet.Operation{"a": op}}, at.Group, faultySlots{open: set("1")}); allowed != want {
			t.Errorf("halted in %s: allowed is %t", group, allowed)
		}
	}
}
