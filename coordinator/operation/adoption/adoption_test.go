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
	w := adopttest.Group("1", "2", "3")
	rec := adopt.Record(nil, "shop", adopt.Find(w, adopt.Ask{Fleet: "shop", Group: "main"}), "sealed")
	w.Spec, w.Groups = &rec, map[string]fleet.Group{}
	w.Requests = map[string]fleet.Operation{"a": operation.Upon(fleet.SpecRecord{}, rec, adoption.Made("a", "me", w.Now, "main"))}
	return w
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
		w := asked()
		if r := w.Requests["a"]; tc.begun {
			r.Phase = fleet.OperationRunning
			w.Requests["a"] = r
		}
		if tc.changed {
			delete(w.Reports, "n3")
		}
		if tc.recorded {
			w.Groups["main"] = fleet.Group{Name: "main"}
		}
		if tc.unmarked {
			*w.Spec = operation.Without(*w.Spec, "main")
		}
		s, due := kinds.All().Next(w, operation.Options{})
		if !due {
			t.Fatalf("%s: nothing is due", name)
		}
		r := s.Requests[0]
		if got := fmt.Sprint(r.Phase, " ", r.Refused, " ", r.Waits, r.Outcome); !strings.HasPrefix(got, tc.want) {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

func TestAbortedAdoption(t *testing.T) {
	w := asked()
	r, spec, err := kinds.All().Abort(w, w.Requests["a"], "me")
	if err != nil || !r.Refused || len(spec.Spec.Groups)+len(spec.Adopt)+len(spec.Passwords) > 0 {
		t.Errorf("%+v\n%+v\n%v", r, spec, err)
	}
}

// TestKeysAreDropped checks that no private key stays in the record of a completed or aborted operation.
func TestKeysAreDropped(t *testing.T) {
	w := asked()
	r, key := w.Requests["a"], fleet.Authority{Chain: "chain", Key: "encrypted"}
	r.Certify = fleet.Certify{Client: key, Authority: key}
	w.Requests["a"] = r
	aborted, _, err := kinds.All().Abort(w, r, "me")
	w.Groups["main"] = fleet.Group{Name: "main"}
	s, _ := kinds.All().Next(w, operation.Options{})
	if got := fmt.Sprint(aborted.Certify, s.Requests[0].Certify); err != nil || strings.Contains(got, key.Key) {
		t.Errorf("%s, %v", got, err)
	}
}
