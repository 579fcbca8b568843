package rollout

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestRegressionIsReportedOnce checks that the reason for a blocked soak is written once, not on every poll.
func TestRegressionIsReportedOnce(t *testing.T) {
	state := fleet.State{Now: time.Unix(1000, 0)}
	op := fleet.Operation{Since: state.Now, Rollout: fleet.Rollout{Soak: fleet.Duration(time.Minute)}, Canary: fleet.Canary{Group: "main", WorseSince: state.Now}}
	s, due := extendSoak(state, op, "", "it is slow")
	if !due || s.Operations[0].Waits != "main: it is slow" {
		t.Fatalf("the first look gives %+v, %v", s, due)
	}
	if s, due = extendSoak(state, s.Operations[0], "", "it is slow"); due {
		t.Errorf("the second look writes %+v", s)
	}
}
