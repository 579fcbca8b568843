package operation_test

import (
	"testing"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestWaitUnlessFailing(t *testing.T) {
	type fixture struct {
		op            fleet.Operation
		instance      fleet.InstanceReport
		alive, needed bool
	}
	for name, edit := range map[string]func(*fixture){
		"":                         func(*fixture) {},
		"the report is old":        func(f *fixture) { f.alive = false },
		"it has not begun":         func(f *fixture) { f.op.Phase = fleet.OperationPending },
		"nothing fails":            func(f *fixture) { f.instance.Failure = fleet.Failure{} },
		"it is another group":      func(f *fixture) { f.instance.Group = "other" },
		"the action is not needed": func(f *fixture) { f.needed = false },
	} {
		f := fixture{fleet.Operation{Phase: fleet.OperationRunning, Groups: []string{"main"}}, fleet.InstanceReport{Group: "main", Failure: fleet.Failure{Action: "retire"}}, true, true}
		edit(&f)
		state := fleet.State{Reports: map[string]fleet.ReportRecord{"n1": {Alive: f.alive, Report: fleet.Report{Instances: []fleet.InstanceReport{f.instance}}}}}
		step, _ := operation.WaitUnlessFailing(state, f.op, "waits", func(string, fleet.Failure) bool { return f.needed })
		if op := step.Operations[0]; op.Halted != (name == "") || !op.Halted && op.Waits != "waits" {
			t.Errorf("%q: halted %v, %q", name, op.Halted, op.Waits)
		}
	}
}

func TestStepIsFull(t *testing.T) {
	half := string(make([]byte, 10<<10)) // six times as long in JSON
	for want, steps := range map[bool][]operation.Step{
		false: {{Groups: make([]fleet.Group, operation.AtOnce-1)}, {Groups: []fleet.Group{{Name: half}}}},
		true:  {{Groups: make([]fleet.Group, operation.AtOnce)}, {Groups: []fleet.Group{{Name: half}}, Secrets: []fleet.Secret{{Sealed: half}}}},
	} {
		for i, s := range steps {
			if s.Full() != want {
				t.Errorf("step %d: full is not %v", i, want)
			}
		}
	}
}
