package failover_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/copies"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// preferring is a fleet whose master belongs on n3. It keeps nothing but the records, like a leader that has just
// been elected.
type preferring struct {
	*operationtest.Fleet
	// failure, if set, is the error of every switchover.
	failure string
	// started holds when each switchover began.
	started []time.Duration
	ids     int
}

func newPreferring(t *testing.T) *preferring {
	f := &preferring{Fleet: operationtest.New(t, fleet.Sentinel, 3)}
	f.W.Spec.Spec.Groups[0].PreferredMaster.Nodes = []string{"n3"}
	f.Plan()
	return f
}

// run lets time pass. The sentinels prefer a target immediately, and switchovers take no time.
func (f *preferring) run(d time.Duration) {
	for end := f.Now.Add(d); f.Now.Before(end); {
		f.Now = f.Now.Add(time.Minute)
		f.W.Now = f.Now
		for f.pass() {
		}
	}
}

func (f *preferring) pass() bool {
	f.Report()
	if f.Plan() {
		return true
	}
	for _, op := range operation.Open(f.W) {
		for node := range f.W.Reports {
			if op.Phase == fleet.OperationSteering {
				assesstest.Seen(assesstest.SentinelOn(f.W, node).Sentinel.Replicas, assesstest.Server(op.To)).Priority = 1
			}
		}
	}
	step, due := f.Next(operation.Options{
		ID: func() string { f.ids++; return fmt.Sprintf("a%03d", f.ids) },
		Job: func(op fleet.Operation) (*operation.Done, bool) {
			if op.Phase != fleet.OperationRunning {
				return nil, false
			}
			return &operation.Done{Err: f.failure}, false
		}})
	f.Take(step)
	if step.Job != nil {
		f.started = append(f.started, f.Now.Sub(assesstest.Now()))
		if f.failure == "" {
			f.Master = step.Job.For.To
		}
	}
	return due
}

func (f *preferring) request(edit func(*fleet.Operation)) {
	f.ids++
	op := failover.New(fmt.Sprintf("a%03d", f.ids), "ann", f.Now, assesstest.Group)
	edit(&op)
	f.W.Operations[op.ID] = op
	f.run(time.Minute)
}

func (f *preferring) preference() *fleet.Preference {
	return assess.Group(f.W, assesstest.Group).Preference
}

func TestTheWaitDoublesUntilAReturnLasts(t *testing.T) {
	f := newPreferring(t)
	var waits []time.Duration
	for _, stay := range []time.Duration{time.Minute, 58 * time.Minute, time.Hour, time.Minute} {
		left := f.Now
		for f.Master != "n3" && f.Now.Sub(left) < time.Hour {
			f.run(time.Minute)
		}
		waits = append(waits, f.Now.Sub(left))
		f.run(stay)
		f.Master = "n1"
		f.pass()
	}
	if got := fmt.Sprint(waits); got != "[5m0s 10m0s 20m0s 5m0s]" {
		t.Errorf("the waits were %s", got)
	}
}

func TestAChangeOfMasterRestartsTheWait(t *testing.T) {
	f := newPreferring(t)
	f.run(3 * time.Minute)
	f.Master = "n2"
	f.pass()
	if f.run(time.Hour); !slices.Equal(f.started, []time.Duration{8 * time.Minute}) {
		t.Errorf("switchovers began after %v", f.started)
	}
}

func TestAFailedReturnBacksOff(t *testing.T) {
	f := newPreferring(t)
	f.failure = "the group is\n  locked"
	if f.run(time.Hour); fmt.Sprint(f.started) != "[5m0s 15m0s 35m0s]" {
		t.Errorf("switchovers began after %v", f.started)
	}
	if got := f.preference().Summary; !strings.HasSuffix(got, "at 04:19:05 UTC. The last attempt failed: the group is locked") {
		t.Error(got)
	}
	if due := failover.NextReturn(f.W); !due.Equal(assesstest.Now().Add(75 * time.Minute)) {
		t.Errorf("the next return is at %s", due)
	}
	if due := (fleet.MasterReturn{Attempts: 1000}).Due(fleet.PreferredMasterSpec{}); due.Sub(time.Time{}) != 24*time.Hour {
		t.Errorf("the longest wait ends at %s", due)
	}
}

func TestAnOperatorsChoice(t *testing.T) {
	toN2 := func(op *fleet.Operation) { op.To = "n2" }
	for name, c := range map[string]struct {
		request func(*fleet.Operation)
		then    func(*preferring)
		want    string
	}{
		"it is respected":        {toN2, nil, "n2"},
		"the master was there":   {func(op *fleet.Operation) { op.To = "n1" }, nil, "n1"},
		"it is released":         {toN2, func(f *preferring) { f.request(func(op *fleet.Operation) { op.Release = true }) }, "n3"},
		"that master fails":      {toN2, func(f *preferring) { f.Master = "n1" }, "n3"},
		"and is promoted again":  {toN2, func(f *preferring) { f.Master = "n1"; f.pass(); f.Master = "n2" }, "n3"},
		"a drill chose it":       {func(op *fleet.Operation) { op.To, op.Drill = "n2", "session" }, nil, "n3"},
		"a cordon chose it":      {func(op *fleet.Operation) { op.To, op.Code = "n2", fleet.CodeNodeCordoned }, nil, "n3"},
		"maintain chose it":      {func(op *fleet.Operation) { op.To, op.Code = "n2", fleet.CodeMaintain }, nil, "n3"},
		"the request is refused": {func(op *fleet.Operation) { op.To = "n9" }, nil, "n3"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newPreferring(t)
			if f.request(c.request); c.then != nil {
				c.then(f)
			}
			f.run(10 * time.Minute)
			p := f.preference()
			if stays := c.want != "n3"; f.Master != c.want || stays != (p.ChosenBy == "ann") || stays != strings.Contains(p.Summary, "--release") {
				t.Errorf("the master is on %s: %+v", f.Master, p)
			}
		})
	}
}

// overdue returns a healthy group whose master on n1 may return to n3.
func overdue() fleet.State {
	state := assesstest.Healthy(fleet.Sentinel, 3)
	state.Operations = map[string]fleet.Operation{}
	state.Spec.Spec.Groups[0].PreferredMaster.Nodes = []string{"n3"}
	assesstest.EditGroup(state, func(g *fleet.Group) {
		g.Return = fleet.MasterReturn{Master: "n1", Away: true, Since: state.Now.Add(-time.Hour)}
	})
	return state
}

func drainNode(state *fleet.State, node string) {
	goal := state.Goals[node]
	goal.Drained = &fleet.Drain{}
	state.Goals[node] = goal
}

func TestWhatPreventsAReturn(t *testing.T) {
	open := func(op fleet.Operation) func(*fleet.State) {
		return func(s *fleet.State) { op.ID = "0"; s.Operations[op.ID] = op }
	}
	for name, c := range map[string]struct {
		edit func(*fleet.State)
		want string
	}{
		"nothing":         {func(*fleet.State) {}, ""},
		"a dead replica":  {func(s *fleet.State) { assesstest.Kill(*s, "n2") }, "is not healthy"},
		"a rotation":      {open(fleet.Operation{Kind: fleet.OperationRotate, Groups: []string{assesstest.Group}}), "operation 0 is open"},
		"a restore":       {open(fleet.Operation{Kind: fleet.OperationRestore, Into: assesstest.Group}), "operation 0 is open"},
		"a pending drain": {open(fleet.Operation{Kind: fleet.OperationDrain, Node: "n3"}), "operation 0 is open"},
		"another group":   {open(fleet.Operation{Kind: fleet.OperationRollout, Groups: []string{"other"}}), ""},
		"a drained node":  {func(s *fleet.State) { drainNode(s, "n2") }, "n2 is drained"},
		"a cordoned node": {func(s *fleet.State) { s.Locations = &fleet.Locations{Cordoned: []string{"n3"}} }, "is cordoned"},
		"mixed engines":   {func(s *fleet.State) { assesstest.Redis(*s, "n2").Redis.Version = "7.0.99" }, "different engine versions"},
		"an empty zone": {func(s *fleet.State) { s.Spec.Spec.Groups[0].PreferredMaster = fleet.PreferredMasterSpec{Zone: "x"} },
			"no server there"},
		"in the set":      {func(s *fleet.State) { assesstest.Synchronous(*s, "n1", "n2", "n3") }, ""},
		"outside the set": {func(s *fleet.State) { assesstest.Synchronous(*s, "n1", "n2") }, "in-sync"},
		"a slow disk":     {ranAgo(time.Hour-1, false, ""), "n3 had a slow disk"},
		"an hour later":   {ranAgo(time.Hour, false, ""), ""},
	} {
		t.Run(name, func(t *testing.T) {
			state := overdue()
			c.edit(&state)
			step, due := failover.Kind().Own(state, operation.Options{ID: func() string { return "1" }})
			p := assess.Group(state, assesstest.Group).Preference
			if due != (c.want == "") || !strings.Contains(p.Blocked, c.want) || due && step.Operations[0].To != "n3" {
				t.Errorf("due is %t: %+v", due, p)
			}
		})
	}
}

func TestAStandbyHasNoReturn(t *testing.T) {
	state, due := assesstest.AtSite(fleet.Site{Epoch: 2, State: fleet.SiteStandby}), overdue()
	state.Spec.Spec.Groups[0].PreferredMaster = due.Spec.Spec.Groups[0].PreferredMaster
	assesstest.EditGroup(state, func(g *fleet.Group) { g.Return = due.Groups[g.Name].Return })
	if step, due := failover.Kind().Own(state, operation.Options{}); due {
		t.Errorf("got %+v", step)
	}
}

func TestAReturnPassesTheCopiesGate(t *testing.T) {
	state := overdue()
	for node := range state.Reports {
		assesstest.Redis(state, node).Redis.Version = "7.4.7"
		state.InstanceGoal(node, assesstest.Group, fleet.KindRedis).Engine = fleet.EngineRedis
	}
	assesstest.EditGroup(state, func(g *fleet.Group) { g.EngineBugs = []string{fleet.BugLatePersist} })
	for want, result := range map[string]*copies.Result{
		"compare":             nil,
		"wait":                {Began: state.Now},
		"return":              {Began: state.Now, Ended: state.Now},
		"back off, 1 attempt": {Began: state.Now, Ended: state.Now, Replica: "n3", Differing: 1},
	} {
		step, due := failover.Kind().Own(state, operation.Options{ID: func() string { return "1" },
			Compared: func(copies.Request) *copies.Result { return result }})
		var got string
		switch {
		case !due:
			got = "wait"
		case step.Job != nil:
			got = "compare"
		case len(step.Operations) > 0:
			got = "return"
		case strings.Contains(step.Groups[0].Return.Failure, "differs from its master"):
			got = fmt.Sprintf("back off, %d attempt", step.Groups[0].Return.Attempts)
		}
		if got != want {
			encoded, _ := json.Marshal(step)
			t.Errorf("want %s, got %s", want, encoded)
		}
	}
}

func TestAReturnYields(t *testing.T) {
	for want, edit := range map[string]func(*fleet.State){
		"waiting up to 10 s":     func(*fleet.State) {},
		"the master is stopping": func(s *fleet.State) { assesstest.Redis(*s, "n1").Unit.Stopping = true },
		"n2 is drained":          func(s *fleet.State) { drainNode(s, "n2") },
		"no longer preferred":    func(s *fleet.State) { s.Spec.Spec.Groups[0].PreferredMaster.Nodes = nil },
		"another operation":      func(s *fleet.State) { s.Operations["2"] = failover.New("2", "ann", s.Now, assesstest.Group) },
	} {
		state := overdue()
		op := failover.New("1", "test", state.Now, assesstest.Group)
		op.Code, op.Node, op.To, op.Phase, op.Since = fleet.CodeMasterReturn, "n1", "n3", fleet.OperationSteering, state.Now
		state.Operations[op.ID] = op
		edit(&state)
		if step, _ := failover.Kind().Next(state, op, noJobs()); !strings.Contains(messages(step), want) {
			t.Errorf("%q, want %q", messages(step), want)
		}
	}
}

func noJobs() operation.Options {
	return operation.Options{Job: func(fleet.Operation) (*operation.Done, bool) { return nil, false }}
}
