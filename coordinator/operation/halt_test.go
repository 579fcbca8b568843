package operation

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestHalt checks that a halted operation neither acts nor blocks others, and that resuming it
// restarts its phase timer.
func TestHalt(t *testing.T) {
	k := Kinds{{Name: "toy", Brief: true, Phases: []fleet.OperationPhase{fleet.OperationRunning}, Describe: func(fleet.Operation) string { return "toy" },
		Next: func(state fleet.State, op fleet.Operation, _ Options) (Step, bool) {
			return Finish(state, op, false, "done")
		}}}
	s, _ := Halt(fleet.Operation{ID: "1", Kind: "toy", Phase: fleet.OperationRunning, Groups: []string{"g"}}, "it broke")
	halted := s.Operations[0]
	state := fleet.State{Now: time.Unix(100, 0), Spec: &fleet.SpecRecord{}, Operations: map[string]fleet.Operation{"1": halted}}
	if s, due := k.Next(state, Options{}); due {
		t.Errorf("it continues: %+v", s)
	}
	newer := halted
	newer.Phase = "of a newer release"
	if s, _ := k.Next(fleet.State{Spec: state.Spec, Operations: map[string]fleet.Operation{"1": newer}}, Options{}); len(s.Operations) != 1 || !s.Operations[0].Refused {
		t.Errorf("in a phase that this coordinator cannot resume: %+v", s)
	}
	state.Operations["2"] = New("2", "me", state.Now, "toy", []string{"g"})
	if s, _ := k.Next(state, Options{}); s.Operations[0].ID != "2" || s.Operations[0].Phase != fleet.OperationDone {
		t.Errorf("the next one: %+v", s)
	}
	delete(state.Operations, "2")
	if _, err := k.Pause(halted, "me"); err == nil || !strings.Contains(err.Error(), "is already halted: it broke") {
		t.Errorf("pause: %v", err)
	}
	if _, _, err := k.Abort(state, halted, "me"); err == nil || !strings.Contains(err.Error(), "redfleet spec revert") {
		t.Errorf("abort: %v", err)
	}
	k[0].KeepsSpec = true
	if _, _, err := k.Abort(state, halted, "me"); err == nil || !strings.HasSuffix(err.Error(), "halted: it broke") {
		t.Errorf("abort of one that changed no spec: %v", err)
	}
	var err error
	if state.Operations["1"], err = Resume(halted); err != nil {
		t.Fatal(err)
	}
	s, _ = k.Next(state, Options{})
	if op := s.Operations[0]; op.Phase != fleet.OperationRunning || !op.Since.Equal(state.Now) || op.Halted || op.Resumed || op.Waits != "" {
		t.Errorf("resumed: %+v", op)
	}
}

// TestAbortOfTheFirstGroup checks that Abort may leave a spec without groups, although apply may
// not.
func TestAbortOfTheFirstGroup(t *testing.T) {
	k := Kinds{{Name: "toy", Describe: func(fleet.Operation) string { return "toy" }}}
	spec := fleet.Spec{Fleet: fleet.FleetSpec{Name: "f"}, Groups: []fleet.GroupSpec{{Name: "g", Nodes: []string{"a", "b", "c"}}}}.WithDefaults()
	op := fleet.Operation{ID: "1", Kind: "toy", Phase: fleet.OperationPending, Added: []string{"g"}}
	if _, left, err := k.Abort(fleet.State{Spec: &fleet.SpecRecord{Spec: spec}}, op, "me"); err != nil || len(left.Spec.Groups) > 0 {
		t.Errorf("%+v, %v", left, err)
	}
}

func TestRevertIsAdvisedOnlyAfterAChange(t *testing.T) {
	was := fleet.GroupSpec{Name: "g", Nodes: []string{"a", "b", "c"}}
	changed := was
	changed.Config = fleet.Directives{"io-threads": {"2"}}
	op := fleet.Operation{Kind: fleet.OperationRollout, Before: []fleet.GroupSpec{was}}
	for want, is := range map[bool]fleet.GroupSpec{false: was, true: changed} {
		state := fleet.State{Spec: &fleet.SpecRecord{Spec: fleet.Spec{Groups: []fleet.GroupSpec{is}}.WithDefaults()}}
		if advice := HaltAdvice(state, op); strings.Contains(advice, "spec revert") != want {
			t.Errorf("changed=%t: %s", want, advice)
		}
	}
}
