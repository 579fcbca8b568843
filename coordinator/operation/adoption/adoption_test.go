package adoption_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/coordinator/adopt/adopttest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/adoption"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/fleet"
)

// asked returns an unmanaged group just after `redfleet adopt`.
func asked() fleet.State {
	state := adopttest.Group("1", "2", "3")
	rec := adopt.Record(nil, "shop", adopt.Find(state, adopt.Ask{Fleet: "shop", Group: "main"}), "sealed")
	state.Spec, state.Groups = &rec, map[string]fleet.Group{}
	state.Operations = map[string]fleet.Operation{"a": operation.Upon(fleet.SpecRecord{}, rec, adoption.New("a", "me", state.Now, "main"))}
	return state
}

// TestAdoption checks that an adoption waits, with a reason, until the group matches what the
// operator saw, and completes once any coordinator creates the group record.
func TestAdoption(t *testing.T) {
	for name, tc := range map[string]struct {
		begun, changed, recorded, unmarked bool
		want                               string
	}{
		"as it was shown":               {want: "begun false"},
		"a machine is gone":             {changed: true, want: "made false adoption is blocked"},
		"it went right after the begin": {begun: true, changed: true, want: "begun false adoption is blocked"},
		"the record is made":            {begun: true, recorded: true, want: "done false each instance of main"},
		"an older coordinator made it":  {changed: true, recorded: true, want: "done false each instance of main"},
		"the group was removed":         {changed: true, unmarked: true, want: "done true the spec no longer marks"},
	} {
		state := asked()
		if op := state.Operations["a"]; tc.begun {
			op.Phase = fleet.OperationRunning
			state.Operations["a"] = op
		}
		if tc.changed {
			delete(state.Reports, "n3")
		}
		if tc.recorded {
			state.Groups["main"] = fleet.Group{Name: "main"}
		}
		if tc.unmarked {
			*state.Spec = operation.Without(*state.Spec, "main")
		}
		s, due := kinds.All().Next(state, operation.Options{})
		if !due {
			t.Fatalf("%s: nothing is due", name)
		}
		op := s.Operations[0]
		if got := fmt.Sprint(op.Phase, " ", op.Refused, " ", op.Waits, op.Outcome); !strings.HasPrefix(got, tc.want) {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

func TestAbortedAdoption(t *testing.T) {
	state := asked()
	op, spec, err := kinds.All().Abort(state, state.Operations["a"], "me")
	if err != nil || !op.Refused || len(spec.Spec.Groups)+len(spec.Adopt)+len(spec.Passwords) > 0 {
		t.Errorf("%+v\n%+v\n%v", op, spec, err)
	}
}

// TestKeysAreDropped checks that no private key stays in the record of a completed or aborted operation.
func TestKeysAreDropped(t *testing.T) {
	state := asked()
	op, key := state.Operations["a"], fleet.Authority{Chain: "chain", Key: "encrypted"}
	op.Certify = fleet.Certify{Client: key, Authority: key}
	state.Operations["a"] = op
	aborted, _, err := kinds.All().Abort(state, op, "me")
	state.Groups["main"] = fleet.Group{Name: "main"}
	s, _ := kinds.All().Next(state, operation.Options{})
	if got := fmt.Sprint(aborted.Certify, s.Operations[0].Certify); err != nil || strings.Contains(got, key.Key) {
		t.Errorf("%s, %v", got, err)
	}
}
