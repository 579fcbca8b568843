package datacopy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/datacopy"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestObstacles(t *testing.T) {
	for name, tc := range map[string]struct {
		other fleet.Operation
		want  string
	}{
		"scaling":        {fleet.Operation{Kind: fleet.OperationScale, Groups: []string{"g"}}, "redfleet operations pause a"},
		"moving slots":   {fleet.Operation{Kind: fleet.OperationReshard, Groups: []string{"g"}}, "is moving slots of g"},
		"a removal":      {fleet.Operation{Kind: fleet.OperationRemove, Groups: []string{"g"}}, "is removing group g"},
		"paused scaling": {fleet.Operation{Kind: fleet.OperationScale, Groups: []string{"g"}, Paused: "me"}, ""},
		"halted scaling": {fleet.Operation{Kind: fleet.OperationScale, Groups: []string{"g"}, Halted: true}, ""},
		"another group":  {fleet.Operation{Kind: fleet.OperationScale, Groups: []string{"h"}}, ""},
		"a rollout":      {fleet.Operation{Kind: fleet.OperationRollout, Groups: []string{"g"}}, ""},
	} {
		tc.other.ID = "a"
		_, err := datacopy.New(fleet.State{Operations: map[string]fleet.Operation{"a": tc.other}}, fleet.Operation{}, "g")
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v, want %q", name, err, tc.want)
		}
	}
}

func TestRecordExpiresUnlessRenewed(t *testing.T) {
	op, err := datacopy.New(fleet.State{}, fleet.Operation{ID: "a", Kind: fleet.OperationImport}, "g")
	errtest.Must(t, err)
	ages := map[string]time.Duration{datacopy.Token(op): time.Minute}
	o := operation.Options{Known: func(token string) time.Duration { return ages[token] }}
	state := fleet.State{Spec: &fleet.SpecRecord{}, Operations: map[string]fleet.Operation{"a": op}}
	if s, due := datacopy.Kinds().Next(state, o); !due || !s.Operations[0].Refused || !strings.Contains(s.Events[0].Why, "run the import again") {
		t.Errorf("a record that was not renewed gives %+v", s)
	}
	op.Renewals++
	state.Operations["a"] = op
	if s, due := datacopy.Kinds().Next(state, o); due {
		t.Errorf("a renewed record gives %+v", s)
	}
}

func TestExpiredCopyShowsInStatus(t *testing.T) {
	op := fleet.Operation{ID: "b", Kind: fleet.OperationRestore, Into: "g", Phase: fleet.OperationRunning}
	state := fleet.State{Spec: &fleet.SpecRecord{}, Operations: map[string]fleet.Operation{"b": op}}
	step, _ := datacopy.Kinds().Next(state, operation.Options{Known: func(string) time.Duration { return time.Minute }})
	state.Operations["b"] = step.Operations[0]
	const done = fleet.OperationDone
	for name, tc := range map[string]struct {
		other fleet.Operation
		want  int
	}{
		"an earlier restore":      {fleet.Operation{ID: "a", Into: "g", Phase: done}, 1},
		"a refused restore":       {fleet.Operation{ID: "c", Into: "g", Phase: done, Refused: true}, 1},
		"another group's restore": {fleet.Operation{ID: "c", Into: "h", Phase: done}, 1},
		"a running restore":       {fleet.Operation{ID: "c", Into: "g", Phase: fleet.OperationRunning}, 0},
		"a completed restore":     {fleet.Operation{ID: "c", Into: "g", Phase: done}, 0},
		"a removal":               {fleet.Operation{ID: "c", Kind: fleet.OperationRemove, Groups: []string{"g"}, Phase: done}, 0},
	} {
		state.Operations[tc.other.ID] = tc.other
		if s := fleetstatus.NewStatus("f", []fleet.Assessment{{Name: "g"}}).WithFleet(state); len(s.Interrupted) != tc.want {
			t.Errorf("after %s: %+v", name, s.Interrupted)
		}
		delete(state.Operations, tc.other.ID)
	}
}

// TestGroupViewKeepsAnInterruptedRestore checks that later operations do not hide it from a group's token.
func TestGroupViewKeepsAnInterruptedRestore(t *testing.T) {
	state := fleet.State{Operations: map[string]fleet.Operation{
		"0": {ID: "0", Into: "g", Phase: fleet.OperationDone, Refused: true, Result: []byte(fleetstatus.PartialData)}}}
	for _, id := range []string{"1", "2", "3", "4", "5", "6"} {
		state.Operations[id] = fleet.Operation{ID: id, Kind: fleet.OperationFailover, Groups: []string{"g"}, Phase: fleet.OperationDone}
	}
	if _, found := fleetstatus.InterruptedCopy(state.Parts().GroupView(fleet.KeysOf("f"), "g", "").State(state.Now), "g"); !found {
		t.Error("the group's view lacks the restore")
	}
}
