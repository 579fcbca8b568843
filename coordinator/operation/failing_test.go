package operation_test

import (
	"testing"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestWaitUnlessFailing(t *testing.T) {
	type scene struct {
		r             fleet.Operation
		instance      fleet.InstanceReport
		alive, needed bool
	}
	for name, edit := range map[string]func(*scene){
		"":                         func(*scene) {},
		"the report is old":        func(s *scene) { s.alive = false },
		"it has not begun":         func(s *scene) { s.r.Phase = fleet.OperationPending },
		"nothing fails":            func(s *scene) { s.instance.Failure = fleet.Failure{} },
		"it is another group":      func(s *scene) { s.instance.Group = "other" },
		"the action is not needed": func(s *scene) { s.needed = false },
	} {
		s := scene{fleet.Operation{Phase: fleet.OperationRunning, Groups: []string{"main"}}, fleet.InstanceReport{Group: "main", Failure: fleet.Failure{Action: "retire"}}, true, true}
		edit(&s)
		w := fleet.State{Reports: map[string]fleet.ReportRecord{"n1": {Alive: s.alive, Report: fleet.Report{Instances: []fleet.InstanceReport{s.instance}}}}}
		step, _ := operation.WaitUnlessFailing(w, s.r, "waits", func(string, fleet.Failure) bool { return s.needed })
		if r := step.Requests[0]; r.Halted != (name == "") || !r.Halted && r.Waits != "waits" {
			t.Errorf("%q: halted %v, %q", name, r.Halted, r.Waits)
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
