package operator

import (
	"fmt"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

const (
	reasonSharedNode = "SharedNode"
	reasonWarned     = "AcceptedWithWarnings"
)

// warningsOf returns the condition SpecWarnings.
func warningsOf(warnings []string) metav1.Condition {
	c := metav1.Condition{Type: v1alpha1.SpecWarnings, Status: metav1.ConditionFalse, Reason: "NoWarnings"}
	if len(warnings) > 0 {
		c.Status, c.Reason, c.Message = metav1.ConditionTrue, reasonWarned, inResourceTerms(warnings)
	}
	return c
}

// spreadOf returns the condition Spread of a serving group. A member reports its node as its zone.
func spreadOf(a fleet.Assessment, state fleet.State) metav1.Condition {
	on := map[string][]string{}
	for _, member := range slices.Sorted(maps.Keys(state.Reports)) {
		if r := state.Reports[member]; r.Alive && r.Report.Zone != "" && len(r.Report.Instances) > 0 {
			on[r.Report.Zone] = append(on[r.Report.Zone], member)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(on)) {
		if len(on[node]) > 1 && (len(on) == 1 || slices.Contains(a.Indispensable, "zone "+node)) {
			return metav1.Condition{Type: v1alpha1.Spread, Status: metav1.ConditionFalse, Reason: reasonSharedNode,
				Message: fmt.Sprintf("%s run on node %s, and the group would not survive its loss; set "+
					"spec.requireSeparateNodes, and move a member by deleting its claim and its pod",
					health.List(on[node]), node)}
		}
	}
	return metav1.Condition{Type: v1alpha1.Spread, Status: metav1.ConditionTrue, Reason: "Spread",
		Message: "no node has too many members"}
}
