package operator

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

// report writes the status if it differs from that of before, and records an Event for each changed condition.
func (p *pass) report(ctx context.Context, before *v1alpha1.RedisGroup, failure error) error {
	status := &p.g.Status
	status.ObservedGeneration = p.g.Generation
	if p.state.Spec != nil {
		applied, _ := p.state.Spec.Spec.Group(p.g.Name)
		status.Durability = string(applied.Durability)
	}
	for _, c := range p.conditions(ctx, failure) {
		if c.Status == "" {
			meta.RemoveStatusCondition(&status.Conditions, c.Type)
			continue
		}
		c.ObservedGeneration, c.Message = p.g.Generation, fmt.Sprintf("%.900s", p.g.reword(c.Message))
		meta.SetStatusCondition(&status.Conditions, c)
		if deservesEvent(meta.FindStatusCondition(before.Status.Conditions, c.Type), c) {
			p.events.Eventf(before, nil, p.eventType(c), c.Reason, c.Type, "%s", c.Message)
		}
	}
	if equality.Semantic.DeepEqual(before.Status, *status) {
		return nil
	}
	return p.live.Status().Update(ctx, p.g.RedisGroup)
}

// conditions returns the conditions that the pass has determined. Those without a status are to be removed.
func (p *pass) conditions(ctx context.Context, failure error) []metav1.Condition {
	ready := metav1.Condition{Status: metav1.ConditionUnknown, Reason: "NoRecords", Message: "see the condition " + v1alpha1.Progressing}
	available := ready
	if p.g.hibernating() {
		ready, available = p.g.hibernationConditions()
	} else if p.fleet != nil {
		ready, available = p.observe(ctx)
	}
	ready.Type, available.Type = v1alpha1.Ready, v1alpha1.Available
	progress, abnormal := p.progress(failure)
	conditions := []metav1.Condition{ready, progress, available}
	if p.members != nil { // the spec is valid
		conditions = append(conditions, p.checkResources(ctx), warningsOf(p.warnings))
	}
	if p.spread.Type != "" {
		conditions = append(conditions, p.spread)
	}
	for _, name := range []string{v1alpha1.Reconciling, v1alpha1.Stalled} {
		c := metav1.Condition{Type: name}
		if name == abnormal {
			c.Status, c.Reason, c.Message = metav1.ConditionTrue, progress.Reason, progress.Message
		}
		conditions = append(conditions, c)
	}
	return conditions
}

// deservesEvent reports whether a condition's change from was, which may be nil, is worth an Event.
func deservesEvent(was *metav1.Condition, c metav1.Condition) bool {
	switch c.Type {
	case v1alpha1.Available, v1alpha1.Reconciling, v1alpha1.Stalled: // it would repeat Ready or Progressing
		return false
	case v1alpha1.Spread, v1alpha1.SpecWarnings:
		return (c.Reason == reasonSharedNode || c.Reason == reasonWarned) && (was == nil || was.Message != c.Message)
	}
	return was == nil || was.Reason != c.Reason
}

// eventType returns Warning for a condition that needs attention. A change degrades the group as planned.
func (p *pass) eventType(c metav1.Condition) string {
	planned := p.isOpen(func(op fleet.Operation) bool { return !op.Halted && !op.Rotates() })
	alarming := []string{"Down", "Invalid", "Refused", "Failed", "Halted", reasonSharedNode, reasonWarned}
	degradedUnplanned := c.Reason == "Degraded" && !planned
	lacksResources := c.Type == v1alpha1.ResourcesSufficient && c.Status == metav1.ConditionFalse
	if slices.Contains(alarming, c.Reason) || degradedUnplanned || lacksResources {
		return corev1.EventTypeWarning
	}
	return corev1.EventTypeNormal
}

var (
	// recreation matches the advice to recreate a group, which a resource's edit or the guide's commands replace.
	recreation = regexp.MustCompile(`(; if they are permanently lost,| or, if no server runs,) recreate the group [^.;]*?apply` +
		`(\. That loses [^.;]*)?`)
	// otherEngine matches the advice for an image with another engine.
	otherEngine = regexp.MustCompile(`set the correct binary in agent.toml \(\w+\), or set engine = "(\w+)" in the spec`)
	// commandOnNode matches the advice to run a command on a node.
	commandOnNode = regexp.MustCompile(`run this on (\S+): redfleet `)
)

// reword puts a message of the coordinator or an agent in terms of Kubernetes.
func (g group) reword(message string) string {
	message = otherEngine.ReplaceAllString(recreation.ReplaceAllString(message, ""), "set spec.engine to $1, or use another image")
	message = commandOnNode.ReplaceAllString(message, "run: kubectl redfleet -n "+g.Namespace+" --member $1 "+g.Name+" ")
	secret := "Secret " + g.Name + "-state"
	return strings.NewReplacer("Consul's check", "the operator's check", "Consul health check", "health check", "Consul's data", secret,
		"Consul's records", "the records in "+secret, "reach Consul", "reach the operator", "reaches Consul", "reaches the operator",
		"to Consul", "to the operator", "Consul", secret).Replace(message)
}

// observe fills in the status from the records, and returns the conditions Ready and Available.
func (p *pass) observe(ctx context.Context) (ready, available metav1.Condition) {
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
	if a.State != fleet.GroupServing && a.State != fleet.GroupDegraded || s.Members == 0 {
		return c, c
	}
	ready, available = c, metav1.Condition{Status: metav1.ConditionTrue, Reason: "Serving", Message: "a proxy and a master serve clients"}
	if a.State == fleet.GroupServing { // a missing member says nothing about the placement
		p.spread = p.checkSpread(ctx, a)
	} else if why := assess.WhyNoWrites(p.state, p.g.Name); why != "" {
		available = metav1.Condition{Status: metav1.ConditionFalse, Reason: "NoWrites", Message: why}
	}
	if !slices.ContainsFunc(p.listPods(ctx, p.g.labels(componentProxy)), func(pod corev1.Pod) bool { return isReady(&pod) }) {
		available = metav1.Condition{Status: metav1.ConditionFalse, Reason: "NoProxy", Message: "no proxy is ready"}
	}
	if a.State == fleet.GroupServing {
		ready.Status = available.Status
		if ready.Status == metav1.ConditionFalse {
			ready = available
		}
	}
	return ready, available
}
