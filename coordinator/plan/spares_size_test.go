package plan

import (
	"encoding/json"
	"strings"
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestSpareChecksLeaveTheReserve checks that a spare's goal still fits in Consul with the fields that are set later.
func TestSpareChecksLeaveTheReserve(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 3)
	at.EditGroup(state, func(g *fleet.Group) { g.Countdown.Node = "n3" })
	at.AddNode(state, "spare")
	at.Edit(state, "spare", func(r *fleet.ReportRecord) {
		r.Report.Labels = map[string]string{fleet.SpareLabel: "true"}
	})
	spareGoal := func(padding int) *fleet.Goal {
		large := fleet.InstanceGoal{Assigned: fleet.Running, Service: "s" + strings.Repeat("x", padding)}
		goals := map[string]*fleet.Goal{"n3": {Node: "n3", Instances: []fleet.InstanceGoal{large}}}
		requestSpareChecks(goals, state)
		return goals["spare"]
	}
	encoded, err := json.Marshal(spareGoal(0))
	if err != nil {
		t.Fatal(err)
	}
	free := fleet.MaxRecordBytes - goalReserve - len(encoded)
	if len(spareGoal(free).SpareChecks) != 1 {
		t.Error("a check that fits exactly is left out")
	}
	if len(spareGoal(free+1).SpareChecks) != 0 {
		t.Error("a check takes up the reserve")
	}
}
