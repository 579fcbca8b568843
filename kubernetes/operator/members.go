package operator

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/internal/fleet"
)

// runsInstances reports whether the member's goal assigns it a running instance.
func (p *pass) runsInstances(member string) bool {
	return slices.ContainsFunc(p.state.Goals[member].Instances, func(i fleet.InstanceGoal) bool { return i.Assigned == fleet.Running })
}

// neededMembers returns the wanted members and those that have yet to leave.
func (p *pass) neededMembers() []string {
	all := slices.Concat(p.members, slices.DeleteFunc(slices.Collect(maps.Keys(p.state.Goals)), func(m string) bool { return !p.runsInstances(m) }))
	slices.Sort(all)
	return slices.Compact(all)
}

// ensureMembers creates the members and replaces their pods when it is their turn, or now if immediately is set. It
// reports whether any still has an earlier revision.
func (p *pass) ensureMembers(ctx context.Context, immediately bool) (outdated bool, _ error) {
	for _, member := range p.neededMembers() {
		set, err := p.ensureMember(ctx, member, immediately)
		if err != nil {
			return false, err
		}
		outdated = outdated || set.Spec.Template.Annotations[annotationRevision] != p.g.revision()
	}
	return outdated, nil
}

func (p *pass) ensureMember(ctx context.Context, member string, immediately bool) (*appsv1.StatefulSet, error) {
	address, err := p.ensureAddress(ctx, member)
	if err != nil {
		return nil, err
	}
	restart, lacksModule := 0, false
	if goal := p.state.InstanceGoal(member, p.g.Name, fleet.KindRedis); goal != nil {
		report := p.state.Reports[member].Report
		restart, lacksModule = goal.Restart, report.LacksModules(goal.Config.Modules()) != ""
	}
	var pod corev1.Pod
	if err := p.cached.Get(ctx, client.ObjectKey{Namespace: p.g.Namespace, Name: podOf(member)}, &pod); client.IgnoreNotFound(err) != nil {
		return nil, err
	}
	stuck := whyStuck(&pod)
	if stuck == "" && lacksModule && pod.Name != "" { // a rollout would wait for the file forever
		stuck = "its image lacks a module"
	}
	if stuck != "" {
		p.waitFor(fmt.Sprintf("pod %s (%s)", pod.Name, stuck))
	}
	set := &appsv1.StatefulSet{}
	err = p.cached.Get(ctx, client.ObjectKey{Namespace: p.g.Namespace, Name: member}, set)
	if client.IgnoreNotFound(err) != nil {
		return nil, err
	}
	if claims := set.Spec.VolumeClaimTemplates; err != nil ||
		p.g.needsTemplate(set.Spec.Template, address, restart, immediately || stuck != "") {
		if set, err = p.g.statefulSet(member, address, restart); err == nil {
			if claims != nil { // they cannot be changed
				set.Spec.VolumeClaimTemplates = claims
			}
			set, err = ensure(ctx, p.operator, set)
		}
	} else if want := p.g.claimRetention(); *set.Spec.PersistentVolumeClaimRetentionPolicy != *want {
		before := set.DeepCopy()
		set.Spec.PersistentVolumeClaimRetentionPolicy = want
		err = p.live.Patch(ctx, set, client.MergeFrom(before))
	}
	if err != nil {
		return nil, err
	}
	if pod.Name == "" || pod.DeletionTimestamp != nil || set.Status.ObservedGeneration < set.Generation ||
		pod.Labels[appsv1.ControllerRevisionHashLabelKey] == set.Status.UpdateRevision {
		return set, nil
	}
	if !sameTurn(pod.Annotations, set.Spec.Template.Annotations) || variable(pod.Spec, "REDFLEET_ADDRESS") != address {
		p.started("ReplacePod", "the replacement of pod "+pod.Name)
		return set, p.remove(ctx, &pod)
	}
	return set, nil
}

// needsTemplate reports whether a member gets the current template now. It does when a rollout reaches it, which
// raises its restart number, and when no rollout could reach it because an address has changed.
func (g group) needsTemplate(has corev1.PodTemplateSpec, address string, restart int, immediately bool) bool {
	limit, _ := strconv.Atoi(has.Annotations[annotationRestart])
	current := has.Annotations[annotationRevision] == g.revision()
	return restart > limit || variable(has.Spec, "REDFLEET_ADDRESS") != address || immediately && !current ||
		current && variable(has.Spec, "REDFLEET_CONSUL_ADDRESS") != g.storeURL()
}

func sameTurn(a, b map[string]string) bool {
	return a[annotationRevision] == b[annotationRevision] && a[annotationRestart] == b[annotationRestart]
}

// variable returns the value of an environment variable in a pod.
func variable(pod corev1.PodSpec, name string) string {
	for _, c := range pod.Containers {
		if i := slices.IndexFunc(c.Env, func(v corev1.EnvVar) bool { return v.Name == name }); i >= 0 {
			return c.Env[i].Value
		}
	}
	return ""
}

// whyStuck returns why Kubernetes cannot run the pod's server, or "".
func whyStuck(pod *corev1.Pod) string {
	for _, c := range pod.Status.Conditions {
		if c.Reason == corev1.PodReasonUnschedulable {
			return c.Message
		}
	}
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		w := c.State.Waiting
		if w != nil && w.Reason != "PodInitializing" && w.Reason != "ContainerCreating" && (c.Name == "redis" || c.Name == "install") {
			return w.Reason
		}
	}
	return ""
}

// ensureAddress returns the address of a member's Service. A Service that is created again gets its earlier address
// if that is still free, so that the peers need not be renumbered.
func (p *pass) ensureAddress(ctx context.Context, member string) (string, error) {
	want := p.g.memberService(member)
	if err := p.cached.Get(ctx, client.ObjectKeyFromObject(want), &corev1.Service{}); apierrors.IsNotFound(err) {
		again := want.DeepCopy()
		if again.Spec.ClusterIP = p.state.Reports[member].Report.Address; again.Spec.ClusterIP != "" {
			_ = p.live.Create(ctx, again) // ensure reports any problem other than the address
		}
	}
	service, err := ensure(ctx, p.operator, want)
	if err != nil {
		return "", err
	}
	return service.Spec.ClusterIP, nil
}

// startRollout starts a rolling restart if a member is outdated. A new revision takes over from an earlier rollout,
// which may have halted at a bad image.
func (p *pass) startRollout(ctx context.Context, outdated bool) error {
	rolling := p.rolling()
	if rolling && cmp.Or(p.fleet.revision, p.g.Status.Revision) == p.g.revision() || !rolling && !outdated {
		p.g.Status.Revision, p.fleet.revision = p.g.revision(), p.g.revision()
		return nil
	}
	r := param.Defaults[admin.RestartRequest]()
	r.Groups, r.Soak, r.Yes = []string{p.g.Name}, duration(p.g.Spec.Soak), true
	if p.raisesMemory(ctx) { // the gate measures the free memory under the old limit
		r.SkipGates = admin.Gates{fleet.GateMemory}
	}
	if _, err := p.admin(nil).Restart(ctx, r, admin.Unattended{}); err != nil {
		return err
	}
	p.g.Status.Revision, p.fleet.revision = p.g.revision(), p.g.revision()
	p.started("Rollout", "the rollout of new pods")
	return nil
}

// raisesMemory reports whether the spec allows more memory than a member has now.
func (p *pass) raisesMemory(ctx context.Context) bool {
	next, _ := p.g.statefulSet(p.g.member(0), "", 0) // the spec is valid
	want := memoryLimit(next)
	var sets appsv1.StatefulSetList
	_ = p.cached.List(ctx, &sets, client.InNamespace(p.g.Namespace), client.MatchingLabels(p.g.labels(componentMember))) // empty on failure
	return slices.ContainsFunc(sets.Items, func(set appsv1.StatefulSet) bool {
		has := memoryLimit(&set)
		return has > 0 && (want == 0 || want > has)
	})
}

// memoryLimit returns the limit of a member's server in bytes, or 0.
func memoryLimit(set *appsv1.StatefulSet) int64 {
	for _, c := range set.Spec.Template.Spec.Containers {
		if c.Name == "redis" {
			return c.Resources.Limits.Memory().Value()
		}
	}
	return 0
}

// removeMembers deletes the members that have left, once no operation needs their agents.
func (p *pass) removeMembers(ctx context.Context) error {
	if p.isOpen(func(r fleet.Operation) bool { return !r.Rotates() }) {
		return nil
	}
	if err := p.prune(ctx, &appsv1.StatefulSetList{}, componentMember, p.neededMembers()...); err != nil {
		return err
	}
	return p.prune(ctx, &corev1.ServiceList{}, componentMember, p.neededMembers()...)
}
