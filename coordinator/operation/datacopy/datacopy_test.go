package datacopy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/datacopy"
	"github.com/redfleet/redfleet/internal/fleet"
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
		_, err := datacopy.New(fleet.State{Requests: map[string]fleet.Operation{"a": tc.other}}, fleet.Operation{}, "g")
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v, want %q", name, err, tc.want)
		}
	}
}

func TestRecordExpiresUnlessRenewed(t *testing.T) {
	r, err := datacopy.New(fleet.State{}, fleet.Operation{ID: "a", Kind: fleet.OperationImport}, "g")
	if err != nil {
		t.Fatal(err)
	}
	ages := map[string]time.Duration{datacopy.Token(r): time.Minute}
	o := operation.Options{Known: func(token string) time.Duration { return ages[token] }}
	w := fleet.State{Spec: &fleet.SpecRecord{}, Requests: map[string]fleet.Operation{"a": r}}
	if s, due := datacopy.Kinds().Next(w, o); !due || !s.Requests[0].Refused || !strings.Contains(s.Events[0].Why, "run the import again") {
		t.Errorf("a record that was not renewed gives %+v", s)
	}
	r.Renewals++
	w.Requests["a"] = r
	if s, due := datacopy.Kinds().Next(w, o); due {
		t.Errorf("a renewed record gives %+v", s)
	}
}
