package operator

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

const reasonWarned = "AcceptedWithWarnings"

// progress returns the condition Progressing, and which of Reconciling and Stalled is true, or "". Deployment tools wait
// for the first and fail for the second, so a problem is Stalled only if it needs a person.
func (p *pass) progress(failure error) (c metav1.Condition, abnormal string) {
	c = metav1.Condition{Type: v1alpha1.Progressing, Status: metav1.ConditionTrue, Reason: "Waiting"}
	waits, halted, running := p.waits, false, p.startedChange
	for _, op := range operation.Open(p.state) {
		if op.Phase != fleet.OperationGrace {
			waits = append(waits, kinds.All().Describe(op)+": "+cmp.Or(op.Waits, "in progress"))
			running = running || !op.Halted
		}
		if op.Halted {
			c.Reason, halted = "Halted", true
		}
	}
	abnormal, c.Message = v1alpha1.Reconciling, strings.Join(slices.Concat(waits, p.background), "; ")
	refused, isRefused := errors.AsType[refusal](failure)
	problem, isInvalid := errors.AsType[invalid](failure)
	switch {
	case isInvalid:
		c.Reason, c.Message = "Invalid", problem.Error()
	case isRefused:
		c.Reason, c.Message = "Refused", refused.Error()
	case failure != nil:
		c.Reason, c.Message = "Failed", strings.Join(append(waits, failure.Error()), "; ")
	case len(waits) > 0:
	case len(p.background) > 0:
		return c, ""
	default:
		c.Status, c.Reason, c.Message = metav1.ConditionFalse, "UpToDate", "the group matches the spec"
		if len(p.warnings) > 0 {
			c.Message = "the spec is applied, with warnings: " + inResourceTerms(p.warnings)
		}
		return c, ""
	}
	if isInvalid && !p.lacksPassword || isRefused || halted && !running {
		abnormal = v1alpha1.Stalled
	}
	return c, abnormal
}

// warningsOf returns the condition SpecWarnings.
func warningsOf(warnings []string) metav1.Condition {
	c := metav1.Condition{Type: v1alpha1.SpecWarnings, Status: metav1.ConditionFalse, Reason: "NoWarnings"}
	if len(warnings) > 0 {
		c.Status, c.Reason, c.Message = metav1.ConditionTrue, reasonWarned, inResourceTerms(warnings)
	}
	return c
}
