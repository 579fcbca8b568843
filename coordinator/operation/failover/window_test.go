package failover_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestInAWindow checks that a rollout's switchover starts only while the window is open. Once
// started, it reports its own result.
func TestInAWindow(t *testing.T) {
	for name, tc := range map[string]struct {
		left  time.Duration
		phase fleet.OperationPhase
		to    string
		moved *operation.Done
		want  string
	}{
		"it is open":                 {left: 1, phase: fleet.OperationPending},
		"it is open for the heir":    {left: 1, phase: fleet.OperationRunning},
		"it has closed":              {phase: fleet.OperationPending, want: "the window closed before the switchover could start"},
		"also for one to a node":     {phase: fleet.OperationPending, to: "n2", want: "the window closed before the switchover could start"},
		"it has closed for the heir": {phase: fleet.OperationRunning, want: "changed during the switchover, and the master was not moved"},
		"the master has moved":       {phase: fleet.OperationPending, moved: &operation.Done{Message: "on n2"}, want: "on n2"},
	} {
		state := assesstest.Healthy(fleet.Sentinel, 3)
		state.Operations = map[string]fleet.Operation{"rollout": {Windows: []fleet.Window{{Closes: state.Now.Add(tc.left)}}}}
		op := fleet.Operation{ID: "r", Kind: fleet.OperationFailover, Groups: []string{assesstest.Group}, Node: "n1", To: tc.to, Part: "rollout", Phase: tc.phase}
		s, _ := failover.Kind().Next(state, op, operation.Options{Job: func(fleet.Operation) (*operation.Done, bool) { return tc.moved, false }})
		if (s.Job != nil) != (tc.want == "") || tc.want != "" && !strings.Contains(s.Operations[0].Outcome, tc.want) {
			t.Errorf("%s: %+v", name, s)
		}
	}
}
