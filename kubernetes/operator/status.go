package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

// report writes the status if it differs from that of before, and records an Event for each changed condition.
func (p *pass) report(ctx context.Context, before *v1alpha1.RedisGroup, failure error) error {
	ready := metav1.Condition{Status: metav1.ConditionUnknown, Reason: "NoRecords", Message: "see the condition " + v1alpha1.Progressing}
	if p.fleet != nil {
		ready = p.observe(ctx)
	}
	progress := progressOf(p.state, p.waits, failure)
	ready.Type, progress.Type = v1alpha1.Ready, v1alpha1.Progressing
	for _, c := range []metav1.Condition{ready, progress} {
		c.ObservedGeneration, c.Message = p.g.Generation, fmt.Sprintf("%.900s", c.Message)
		meta.SetStatusCondition(&p.g.Status.Conditions, c)
		if was := meta.FindStatusCondition(before.Status.Conditions, c.Type); was == nil || was.Reason != c.Reason {
			kind := corev1.EventTypeNormal
			if slices.Contains([]string{"Degraded", "Down", "Invalid", "Failed", "Halted"}, c.Reason) {
				kind = corev1.EventTypeWarning
			}
			p.events.Eventf(before, nil, kind, c.Reason, c.Type, "%s", c.Message)
		}
	}
	if equality.Semantic.DeepEqual(before.Status, p.g.Status) {
		return nil
	}
	return p.live.Status().Update(ctx, p.g.RedisGroup)
}

// observe fills in the status from the records, and returns the condition Ready.
func (p *pass) observe(ctx context.Context) metav1.Condition {
	s, a := &p.g.Status, fleet.Assessment{State: fleet.GroupForming, Reason: "waiting for the members' pods"}
	if all := assess.Fleet(p.state); len(all) > 0 {
		a = all[0]
	}
	known := []*fleet.MasterStatus{a.Master}
	for _, shard := range a.Shards {
		known = append(known, shard.Master)
	}
	var masters []string
	for _, m := range known {
		if m != nil {
			masters = append(masters, m.Node)
		}
	}
	s.Master, s.Health, s.Members = strings.Join(masters, ","), string(a.State), 0
	for node, r := range p.state.Reports {
		if r.Alive && p.state.WhyUnresponsive(node) == "" && slices.ContainsFunc(r.Report.Instances, func(i fleet.InstanceReport) bool { return i.Redis != nil }) {
			s.Members++
		}
	}
	c := metav1.Condition{Status: metav1.ConditionFalse, Reason: strings.ToUpper(s.Health[:1]) + s.Health[1:], Message: cmp.Or(fleetstatus.WhyHalted(p.state), a.Reason)}
	if a.State != fleet.GroupServing {
		return c
	}
	var pods corev1.PodList
	_ = p.cached.List(ctx, &pods, client.InNamespace(p.g.Namespace), client.MatchingLabels(p.g.labels(componentProxy))) // empty on failure
	if !slices.ContainsFunc(pods.Items, func(pod corev1.Pod) bool { return isReady(&pod) }) {
		c.Reason, c.Message = "NoProxy", "no proxy is ready"
		return c
	}
	c.Status = metav1.ConditionTrue
	return c
}

// progressOf returns the condition Progressing.
func progressOf(w fleet.State, waits []string, failure error) metav1.Condition {
	c := metav1.Condition{Status: metav1.ConditionTrue, Reason: "Waiting"}
	for _, r := range operation.Open(w) {
		if r.Halted {
			c.Reason = "Halted"
		}
		if r.Phase != fleet.OperationGrace {
			waits = append(waits, kinds.All().Words(r)+": "+cmp.Or(r.Waits, string(r.Phase)))
		}
	}
	c.Message = strings.Join(waits, "; ")
	switch problem := invalid(""); {
	case errors.As(failure, &problem):
		c.Reason, c.Message = "Invalid", problem.Error()
	case failure != nil:
		c.Reason, c.Message = "Failed", failure.Error()
	case len(waits) == 0:
		c.Status, c.Reason, c.Message = metav1.ConditionFalse, "UpToDate", "the group matches the spec"
	}
	return c
}
