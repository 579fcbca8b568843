package removal_test

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/removal"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestPurge(t *testing.T) {
	for name, tc := range map[string]struct {
		group      string
		phase      fleet.OperationPhase
		left, late bool
		away       bool
		want       string
	}{
		"it begins":              {group: "old", phase: fleet.OperationPending, left: true, want: "begun "},
		"a group that is there":  {group: assesstest.Group, phase: fleet.OperationPending, want: "refused group main exists in the fleet, so no more of its data will be deleted"},
		"or is there again":      {group: assesstest.Group, phase: fleet.OperationRunning, want: "refused group main exists in the fleet, so no more of its data will be deleted"},
		"it waits":               {group: "old", phase: fleet.OperationRunning, left: true, want: "begun waiting for n2"},
		"not for ever":           {group: "old", phase: fleet.OperationRunning, left: true, late: true, want: "refused data is still on n2; see redfleet events"},
		"nor for one that's off": {group: "old", phase: fleet.OperationRunning, left: true, away: true, want: "done deleted the data of group old, except on n2, where the agent is not reporting; run the purge again when it returns"},
		"all is gone":            {group: "old", phase: fleet.OperationRunning, late: true, want: "done deleted the data of group old"},
	} {
		state := assesstest.Healthy(fleet.Sentinel, 3)
		assesstest.Edit(state, "n2", func(r *fleet.ReportRecord) {
			r.Alive = !tc.away
			r.Report.Instances = append(r.Report.Instances, fleet.InstanceReport{Group: "old", Dataset: &fleet.Dataset{Present: tc.left}})
		})
		s, _ := removal.Purge().Next(state, fleet.Operation{Phase: tc.phase, Groups: []string{tc.group}}, operation.Options{Late: tc.late})
		op := s.Operations[0]
		got := string(op.Phase) + " " + op.Waits + op.Outcome
		if op.Refused {
			got = strings.Replace(got, "done", "refused", 1)
		}
		if got != tc.want {
			t.Errorf("%s: %q", name, got)
		}
	}
}
