package rollout

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestWorseIsSaidOnce checks that the reason for a blocked soak is written once, not on every poll.
func TestWorseIsSaidOnce(t *testing.T) {
	w := fleet.State{Now: time.Unix(1000, 0)}
	r := fleet.Operation{Since: w.Now, Rollout: fleet.Rollout{Soak: fleet.Duration(time.Minute)}, Canary: fleet.Canary{Group: "main", Worse: w.Now}}
	s, due := extendSoak(w, r, "", "it is slow")
	if !due || s.Requests[0].Waits != "main: it is slow" {
		t.Fatalf("the first look gives %+v, %v", s, due)
	}
	if s, due = extendSoak(w, s.Requests[0], "", "it is slow"); due {
		t.Errorf("the second look writes %+v", s)
	}
}
