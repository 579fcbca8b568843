package plan_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

// handle simulates the agents stopping the instances of a removed group. The nodes in old run an
// older version, which keeps the directories.
func handle(state fleet.State, old ...string) {
	for node := range state.Goals {
		assesstest.Edit(state, node, func(r *fleet.ReportRecord) {
			if !r.Alive {
				return
			}
			r.Report.Epoch = state.Goals[node].Epoch
			for _, inst := range state.Goals[node].Instances {
				if rep := r.Report.Instance(inst.ID); rep != nil && inst.Removed {
					rep.State, rep.Retired, rep.Redis, rep.Sentinel, rep.GroupID = fleet.Held, true, nil, nil, ""
					for _, o := range old {
						if o == node {
							rep.GroupID = inst.GroupID
						}
					}
				}
			}
		})
	}
}

// TestRemoveAGroup checks that the master stops last, and that an offline node keeps its stop goal
// even if the group is recreated. An older agent that keeps the directory blocks only the
// recreation.
func TestRemoveAGroup(t *testing.T) {
	state := served(t)
	assesstest.Edit(state, "n3", func(r *fleet.ReportRecord) { r.Alive = false })
	spec := *state.Spec
	state.Spec = &fleet.SpecRecord{Format: fleet.Format, Spec: fleet.Spec{Fleet: spec.Spec.Fleet}}
	state.Operations = map[string]fleet.Operation{"r1": operation.New("r1", "me", state.Now, fleet.OperationRemove, []string{assesstest.Group})}
	running := func(node string, id fleet.InstanceID) bool {
		for _, i := range state.Goals[node].Instances {
			if i.ID == id {
				return i.Assigned == fleet.Running
			}
		}
		return false
	}
	if p := plan.Next(state, counter()); !p.Empty() {
		t.Fatalf("before the request has begun: %+v", p)
	}
	next := func() {
		t.Helper()
		s, due := kinds.All().Next(state, operation.Options{})
		if !due {
			t.Fatal("the request stands still")
		}
		for _, op := range s.Operations {
			state.Operations[op.ID] = op
		}
		for _, name := range s.Remove {
			delete(state.Groups, name)
		}
	}
	next()
	state = carryOut(state, plan.Next(state, counter()))
	if !running("n1", assesstest.ServerID()) || running("n2", assesstest.ServerID()) || running("n1", assesstest.SentinelID()) {
		t.Fatalf("the master does not go last: %+v", state.Goals)
	}
	next() // records what the operation waits for
	handle(state, "n2")
	state = carryOut(state, plan.Next(state, counter()))
	if running("n1", assesstest.ServerID()) || len(state.Groups[assesstest.Group].Members.Retired) != 3 {
		t.Fatalf("the master is not stopped: %+v", state.Goals["n1"])
	}
	handle(state, "n2")
	next()
	if len(state.Groups) > 0 || state.Operations["r1"].Phase != fleet.OperationDone {
		t.Fatalf("the group is there still: %+v", state.Operations)
	}
	state = carryOut(state, plan.Next(state, counter()))
	for node, want := range map[string]int{"n1": 0, "n2": 2, "n3": 2} {
		if got := len(state.Goals[node].Instances); got != want {
			t.Errorf("the goal of %s has %d instances, want %d", node, got, want)
		}
	}
	if p := plan.Next(state, counter()); !p.Empty() {
		t.Errorf("it does not come to rest: %+v", p)
	}

	// Recreate the group without the offline node.
	spec.Spec.Groups = []fleet.GroupSpec{{Name: assesstest.Group, Nodes: []string{"n1", "n2"}, Port: 7000}}
	state.Spec = &spec
	if p := plan.Next(state, counter()); len(p.Create) > 0 {
		t.Error("a group is formed over a directory that belongs to another one")
	}
	handle(state)
	state = carryOut(state, plan.Next(state, counter()))
	if state.Groups[assesstest.Group].ID == "" || len(state.Goals["n3"].Instances) != 2 || !state.Goals["n3"].Instances[0].Removed || len(state.Goals["n2"].Instances) != 2 {
		t.Fatalf("the group that is recreated: %+v, %+v", state.Groups, state.Goals)
	}
	// The stale report and old directory of n3 must not block the start.
	for _, node := range []string{"n1", "n2"} {
		assesstest.Edit(state, node, func(r *fleet.ReportRecord) {
			r.Report.Epoch = state.Goals[node].Epoch
			r.Report.Instances = []fleet.InstanceReport{{ID: assesstest.ServerID(), Group: assesstest.Group, Kind: fleet.KindRedis, State: fleet.Prepared, Dataset: &fleet.Dataset{}}}
		})
	}
	state = carryOut(state, plan.Next(state, counter()))
	if checking := state.Groups[assesstest.Group].WhyWaiting; checking != "" {
		t.Errorf("no instance starts: %s", checking)
	}
	assesstest.Edit(state, "n3", func(r *fleet.ReportRecord) { r.Alive = true })
	handle(state)
	if state = carryOut(state, plan.Next(state, counter())); len(state.Goals["n3"].Instances) != 0 {
		t.Errorf("n3 came back and stopped all, and its goal is %+v", state.Goals["n3"])
	}
}

// TestLeaving checks that a group counts as leaving until its removal is done, and that a running
// operation wins over a queued one.
func TestLeaving(t *testing.T) {
	type asked struct {
		kind  fleet.OperationKind
		phase fleet.OperationPhase
	}
	for name, tc := range map[string]struct {
		requests []asked // r0, r1 …
		want     string
	}{
		"a removal":                  {[]asked{{fleet.OperationRemove, fleet.OperationPending}}, "r0"},
		"it is to be recreated":      {[]asked{{fleet.OperationRemake, fleet.OperationPending}}, "r0"},
		"a removal that is done":     {[]asked{{fleet.OperationRemove, fleet.OperationDone}}, ""},
		"its settings are changed":   {[]asked{{fleet.OperationSettings, fleet.OperationRunning}}, ""},
		"the first of two has begun": {[]asked{{fleet.OperationRemake, fleet.OperationRunning}, {fleet.OperationRemove, fleet.OperationPending}}, "r0"},
		"the second has":             {[]asked{{fleet.OperationRemake, fleet.OperationPending}, {fleet.OperationRemove, fleet.OperationRunning}}, "r1"},
	} {
		t.Run(name, func(t *testing.T) {
			state := fleet.State{Operations: map[string]fleet.Operation{}}
			for i, a := range tc.requests {
				id := fmt.Sprint("r", i)
				state.Operations[id] = fleet.Operation{ID: id, Kind: a.kind, Phase: a.phase, Groups: []string{assesstest.Group}}
			}
			if op, leaves := plan.Leaving(state)[assesstest.Group]; op.ID != tc.want || leaves != (tc.want != "") {
				t.Errorf("it leaves by %q, want %q", op.ID, tc.want)
			}
		})
	}
}

// TestDown checks that an instance counts as stopped once its agent reports so for the current
// goal, or if the agent is offline.
func TestDown(t *testing.T) {
	for name, tc := range map[string]struct {
		edit func(*fleet.ReportRecord, *fleet.InstanceReport)
		want bool
	}{
		"it runs":                       {func(*fleet.ReportRecord, *fleet.InstanceReport) {}, false},
		"it is retired":                 {func(_ *fleet.ReportRecord, i *fleet.InstanceReport) { i.Retired = true }, true},
		"it was never set up":           {func(_ *fleet.ReportRecord, i *fleet.InstanceReport) { i.State = fleet.Absent }, true},
		"its agent has nothing of it":   {func(r *fleet.ReportRecord, _ *fleet.InstanceReport) { r.Report.Instances = nil }, true},
		"stopped, of an older goal":     {func(r *fleet.ReportRecord, i *fleet.InstanceReport) { i.Retired = true; r.Report.Epoch-- }, false},
		"it runs, and its agent is out": {func(r *fleet.ReportRecord, _ *fleet.InstanceReport) { r.Alive = false }, true},
		"it ran, and is silent":         {nil, true},
	} {
		t.Run(name, func(t *testing.T) {
			state := assesstest.Healthy(fleet.Sentinel, 3)
			i := assesstest.Redis(state, "n2")
			if tc.edit == nil {
				state.Silent = map[string]fleet.MissedCheck{fleet.QualifiedID("n2", i.ID): {Why: "is silent", Index: state.Reports["n2"].Index}}
				tc.edit = func(*fleet.ReportRecord, *fleet.InstanceReport) {}
			}
			assesstest.Edit(state, "n2", func(r *fleet.ReportRecord) { tc.edit(r, i) })
			if got := plan.Down(state, "n2", state.Goals["n2"].Instances[0]); got != tc.want {
				t.Errorf("down: %v", got)
			}
		})
	}
}

// TestAGroupGoesInEachPhase checks that the group is stopped in any phase that another coordinator
// may have left a running removal in. Otherwise the operation would wait forever.
func TestAGroupGoesInEachPhase(t *testing.T) {
	for phase, stops := range map[fleet.OperationPhase]bool{
		fleet.OperationPending: false, fleet.OperationRunning: true,
		fleet.OperationLeaving: true, fleet.OperationForgetting: true, fleet.OperationSettling: true,
	} {
		state := served(t)
		state.Operations = map[string]fleet.Operation{"r1": {ID: "r1", Kind: fleet.OperationRemove, Groups: []string{assesstest.Group}, Phase: phase}}
		state = carryOut(state, plan.Next(state, counter()))
		if i := state.Goals["n2"].Instances[0]; i.Removed != stops || (i.Assigned == fleet.Held) != stops {
			t.Errorf("%s: the goal of %s on n2 is %s, removed: %v", phase, i.ID, i.Assigned, i.Removed)
		}
	}
}

// TestTheRecordOfARemovedGroup checks that the record lists all nodes as retired, for older
// coordinators, once every instance has a stop goal. A group being recreated is exempt, because an
// older coordinator would keep it stopped.
func TestTheRecordOfARemovedGroup(t *testing.T) {
	all := []string{"n1", "n2", "n3"}
	for name, tc := range map[string]struct {
		kind    fleet.OperationKind
		members *fleet.Membership
		want    *fleet.Membership
	}{
		"as it was made": {fleet.OperationRemove, nil, &fleet.Membership{Request: "r1", Change: 1, Retired: all}},
		"its members were changed before": {fleet.OperationRemove, &fleet.Membership{Request: "r0", Change: 4, Servers: all, Sentinels: all, Quorum: 2},
			&fleet.Membership{Request: "r1", Change: 5, Retired: all}},
		"it is recreated": {fleet.OperationRemake, nil, nil},
	} {
		t.Run(name, func(t *testing.T) {
			state := served(t)
			assesstest.EditGroup(state, func(g *fleet.Group) { g.Members = tc.members })
			state = carryOut(state, plan.Next(state, counter()))
			state.Operations = map[string]fleet.Operation{"r1": {ID: "r1", Kind: tc.kind, Groups: []string{assesstest.Group}, Phase: fleet.OperationRunning}}
			p := plan.Next(state, counter())
			if len(p.Update) > 0 {
				t.Errorf("while its master runs the record is %+v", p.Update)
			}
			state = carryOut(state, p)
			handle(state)
			state = carryOut(state, plan.Next(state, counter()))
			if d := cmp.Diff(tc.want, state.Groups[assesstest.Group].Members); d != "" {
				t.Errorf("its members (-want +got):\n%s", d)
			}
			if p := plan.Next(state, counter()); len(p.Update) > 0 {
				t.Errorf("it is written once more: %+v", p.Update)
			}
		})
	}
}

// TestWhatIsLeftOfAFormerGroup checks that an offline node keeps the stop goal of a removed group
// while a later group of that name is removed. A node that has released its directory does not.
func TestWhatIsLeftOfAFormerGroup(t *testing.T) {
	state := served(t)
	handle(state)
	gone(state, "n3")
	for _, node := range []string{"n2", "n3"} {
		goal := state.Goals[node]
		former := goal.Instances[0]
		former.ID, former.GroupID, former.Assigned, former.Removed = "redis-main-7000", "former", fleet.Held, true
		goal.Instances = append(slices.Clone(goal.Instances), former)
		state.Goals[node] = goal
	}
	state.Operations = map[string]fleet.Operation{"r1": {ID: "r1", Kind: fleet.OperationRemove, Groups: []string{assesstest.Group}, Phase: fleet.OperationRunning}}
	state = carryOut(state, plan.Next(state, counter()))
	for node, want := range map[string]bool{"n2": false, "n3": true} {
		reported := slices.ContainsFunc(state.Goals[node].Instances, func(i fleet.InstanceGoal) bool { return i.GroupID == "former" && i.Removed })
		if reported != want {
			t.Errorf("%s is notified: %v, by the goal %+v", node, reported, state.Goals[node])
		}
	}
}

// TestRemoveAGroupWhoseRecordWasLost checks that the instances are stopped as usual and no record
// is created.
func TestRemoveAGroupWhoseRecordWasLost(t *testing.T) {
	state := served(t)
	clear(state.Groups)
	state.Operations = map[string]fleet.Operation{"r1": {ID: "r1", Kind: fleet.OperationRemove, Groups: []string{assesstest.Group}, Phase: fleet.OperationRunning}}
	for _, stopped := range []int{5, 6} { // the master stops last
		p := plan.Next(state, counter())
		if len(p.Create)+len(p.Update) > 0 {
			t.Errorf("a record is written: %+v", p)
		}
		state = carryOut(state, p)
		handle(state)
		n := 0
		for _, goal := range state.Goals {
			for _, inst := range goal.Instances {
				if inst.Removed && inst.Assigned == fleet.Held {
					n++
				}
			}
		}
		if n != stopped {
			t.Errorf("%d instances are told to stop, want %d", n, stopped)
		}
	}
}
