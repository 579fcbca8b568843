package plan_test

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestSpareChecks(t *testing.T) {
	state := assesstest.Healthy(fleet.Sentinel, 3)
	for _, node := range []string{"plain", "spare"} {
		assesstest.AddNode(state, node)
	}
	for _, node := range []string{"n1", "plain", "spare"} {
		assesstest.Edit(state, node, func(r *fleet.ReportRecord) {
			if node != "plain" {
				r.Report.Labels = map[string]string{fleet.SpareLabel: "true"}
			}
		})
	}
	checksDuring := func(c fleet.Countdown) string {
		assesstest.EditGroup(state, func(g *fleet.Group) { g.Countdown = c })
		for _, g := range plan.Next(state, func() string { return "new" }).Goals {
			state.Goals[g.Node] = g
		}
		var found []string
		for node, goal := range state.Goals {
			for _, check := range goal.SpareChecks {
				for _, i := range check.Instances {
					found = append(found, node+" checks "+string(i.Kind)+" of "+check.Node)
				}
			}
		}
		return strings.Join(found, ", ")
	}
	if got := checksDuring(fleet.Countdown{Node: "n3"}); got != "spare checks redis of n3, spare checks sentinel of n3" {
		t.Errorf("during the countdown: %q", got)
	}
	if got := checksDuring(fleet.Countdown{}); got != "" {
		t.Errorf("afterwards: %q", got)
	}
}

func TestSurvivorsAreMeasuredDuringACountdown(t *testing.T) {
	for name, tc := range map[string]struct {
		nodes     int
		survivors bool
		dead      string
		want      int
	}{
		"a countdown":  {6, true, "n1", 5},
		"no countdown": {6, true, "", 0},
		"only spares":  {6, false, "n1", 0},
		"no placement": {3, true, "n1", 0},
	} {
		state := assesstest.HealthyCluster(tc.nodes, 3, 1)
		state.Spec.Spec.Groups[0].ReplaceOntoSurvivors = tc.survivors
		assesstest.EditGroup(state, func(g *fleet.Group) { g.Countdown.Node = tc.dead })
		measured := 0
		for _, g := range plan.Next(state, func() string { return "new" }).Goals {
			if g.Instances[0].Measure {
				measured++
			}
		}
		if measured != tc.want {
			t.Errorf("%s: %d nodes are measured, want %d", name, measured, tc.want)
		}
	}
}
