package operator

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"sigs.k8s.io/controller-runtime/pkg/client"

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

// member is what exists of a member. Its StatefulSet and its pod have no name if they are missing.
type member struct {
	name, address string
	set           appsv1.StatefulSet
	pod           corev1.Pod
	// restart is the restart number of its server's goal.
	restart int
	// stuck is why it cannot run with its template. down is set if a new pod would interrupt no server.
	stuck string
	down  bool
	// ping is its server's response, which is tested only if mayHang is set.
	ping                 pingResult
	agentOnline, mayHang bool
	// hung names the process whose long silence is a reason to replace the pod, or is "".
	hung string
}

func (m *member) revision() string { return m.set.Spec.Template.Annotations[annotationRevision] }

// ensureMembers creates the members and replaces their pods when it is their turn, or now if immediately is set. It
// reports whether any still has an earlier revision.
func (p *pass) ensureMembers(ctx context.Context, immediately bool) (outdated bool, _ error) {
	var members []*member
	for _, name := range p.neededMembers() {
		m, err := p.readMember(ctx, name)
		if err != nil {
			return false, err
		}
		members = append(members, m)
	}
	pingOutdated(ctx, members, p.g.revision())
	p.fleet.silentSince = markHung(members, p.fleet.silentSince, time.Now())
	// A template that has broken one member must not spread to those that happen to be down.
	broken := mayBeBroken(members, p.g.revision())
	// More memory is the likely repair of a hung master, whose new replica cannot become ready without it.
	isStuck := func(m *member) bool { return m.revision() == p.g.revision() && m.stuck != "" }
	repairsHang := p.raisesMemoryLimit(ctx) && !slices.ContainsFunc(members, isStuck)
	for _, m := range members {
		p.poll = p.poll || m.mayHang
		hung := m.hung != ""
		safeToReplace := (m.down || hung) && !broken || hung && repairsHang
		replace := immediately || m.stuck != "" || safeToReplace
		if m.stuck != "" {
			p.waitFor(fmt.Sprintf("pod %s (%s)", podOf(m.name), m.stuck))
		}
		if err := p.updateStatefulSet(ctx, m, replace); err != nil {
			return false, err
		}
		if err := p.updatePod(ctx, m); err != nil {
			return false, err
		}
		outdated = outdated || m.revision() != p.g.revision()
	}
	return outdated, nil
}

// mayBeBroken reports whether a member is stuck with this revision, or is not ready although one with another revision is.
func mayBeBroken(members []*member, revision string) bool {
	otherWorks := slices.ContainsFunc(members, func(m *member) bool { return m.revision() != revision && isReady(&m.pod) })
	return slices.ContainsFunc(members, func(m *member) bool {
		return m.revision() == revision && (m.stuck != "" || otherWorks && !isReady(&m.pod))
	})
}

func (p *pass) readMember(ctx context.Context, name string) (_ *member, err error) {
	m := &member{name: name}
	if m.address, err = p.ensureAddress(ctx, name); err != nil {
		return nil, err
	}
	for id, into := range map[string]client.Object{name: &m.set, podOf(name): &m.pod} {
		if err := p.cached.Get(ctx, client.ObjectKey{Namespace: p.g.Namespace, Name: id}, into); client.IgnoreNotFound(err) != nil {
			return nil, err
		}
	}
	report := p.state.Reports[name]
	server := stoppedServer(report)
	m.agentOnline = report.Alive && p.state.WhyUnresponsive(name) == ""
	m.stuck, m.down = whyStuck(&m.pod), m.pod.Name == "" || server != nil && !isReady(&m.pod)
	if m.pod.Name == "" && m.set.Name != "" {
		m.stuck = p.lastWarning(ctx, &m.set)
	}
	if goal := p.state.InstanceGoal(name, p.g.Name, fleet.KindRedis); goal != nil {
		m.restart = goal.Restart
		if m.stuck == "" && m.pod.Name != "" && report.Report.LacksModules(goal.Config.Modules()) != "" {
			m.stuck = "its image lacks a module" // a rollout would wait for the file forever
		}
	}
	if m.down {
		m.stuck = cmp.Or(whyKilled(&m.pod, server), m.stuck)
	}
	return m, nil
}

// stoppedServer returns a member's server if its agent reports that it is stopped or loading.
func stoppedServer(r fleet.ReportRecord) *fleet.InstanceReport {
	for _, i := range r.Report.Instances {
		loading := i.Redis != nil && i.Redis.Loading
		if r.Alive && i.Kind == fleet.KindRedis && (i.Unit.State != fleet.UnitActive || loading) {
			return &i
		}
	}
	return nil
}

// updateStatefulSet applies a member's StatefulSet, but keeps an earlier revision of its template until its turn.
func (p *pass) updateStatefulSet(ctx context.Context, m *member, immediately bool) error {
	if m.set.DeletionTimestamp != nil {
		p.waitFor("StatefulSet " + m.name + " to be recreated")
		return nil
	}
	limit, _ := strconv.Atoi(m.set.Spec.Template.Annotations[annotationRestart])
	if m.set.Name != "" && !p.g.needsTemplate(m.set.Spec.Template, m.address, m.restart, immediately) {
		return p.scale(ctx, &m.set, 1)
	}
	if m.revision() == p.g.revision() { // lost records must replace no pod
		m.restart = max(m.restart, limit)
	}
	set, err := p.g.statefulSet(m.name, m.address, m.restart)
	if err != nil {
		return err
	}
	switch {
	case m.set.Name == "":
		if err := p.removeUnboundClaim(ctx, m); err != nil {
			return err
		}
		if revision := m.pod.Annotations[annotationRevision]; revision != "" { // an adopted pod keeps its turn
			set.Spec.Template.Annotations[annotationRevision] = revision
			set.Spec.Template.Annotations[annotationRestart] = m.pod.Annotations[annotationRestart]
		}
	case slices.EqualFunc(m.set.Spec.VolumeClaimTemplates, set.Spec.VolumeClaimTemplates, sameStorage):
		set.Spec.VolumeClaimTemplates = m.set.Spec.VolumeClaimTemplates // they cannot be changed
	default:
		return p.releaseStatefulSet(ctx, m, set)
	}
	if set, err = ensure(ctx, p, set); err == nil {
		m.set = *set
	}
	return err
}

// scale sets the number of a StatefulSet's pods and the deletion policy of its claim, and keeps its template.
func (p *pass) scale(ctx context.Context, set *appsv1.StatefulSet, pods int32) error {
	before := set.DeepCopy()
	set.Spec.Replicas, set.Spec.PersistentVolumeClaimRetentionPolicy = &pods, p.g.claimRetention()
	if equality.Semantic.DeepEqual(before.Spec, set.Spec) {
		return nil
	}
	return p.live.Patch(ctx, set, client.MergeFrom(before))
}

// updatePod deletes a member's pod if it must not run any longer with an earlier template.
func (p *pass) updatePod(ctx context.Context, m *member) error {
	pod, template := &m.pod, m.set.Spec.Template
	if pod.Name == "" || cmp.Or(pod.DeletionTimestamp, m.set.DeletionTimestamp) != nil ||
		m.set.Status.ObservedGeneration < m.set.Generation {
		return nil
	}
	if pod.Labels[appsv1.ControllerRevisionHashLabelKey] != m.set.Status.UpdateRevision &&
		(!sameTurn(pod.Annotations, template.Annotations) || variable(pod.Spec, "REDFLEET_ADDRESS") != m.address || whyStuck(pod) != "") {
		if last := p.lastCopies(); slices.Contains(last, m.name) {
			p.waitFor("another copy before replacing pod " + pod.Name + ", because " + p.describeDeletedClaims(last))
			return nil
		}
		if m.ping == pingTimedOut && m.hung == "" { // the grace period is chosen now, and depends on the outcome
			p.waitFor("the server in pod " + pod.Name + " to respond")
			return nil
		}
		what := "the replacement of pod " + pod.Name
		if m.hung != "" {
			what += ", whose " + m.hung + " does not respond"
		}
		p.started("ReplacePod", what)
		return p.remove(ctx, pod, p.g.stopOptions(m)...)
	}
	return p.annotate(ctx, pod, nil)
}

// needsTemplate reports whether a member gets the current template now. That replaces its pod only if the revision, the
// restart number or the address changes. A rollout raises the restart number, and could not reach another address.
func (g group) needsTemplate(has corev1.PodTemplateSpec, address string, restart int, immediately bool) bool {
	limit, _ := strconv.Atoi(has.Annotations[annotationRestart])
	return immediately || restart > limit || has.Annotations[annotationRevision] == g.revision() ||
		variable(has.Spec, "REDFLEET_ADDRESS") != address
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

// removeMembers deletes the members that have left, once no operation needs their agents. A member that never joined is
// deleted immediately, because it may occupy the node for which a rollout waits.
func (p *pass) removeMembers(ctx context.Context) error {
	keep := p.neededMembers()
	if p.isOpen(func(op fleet.Operation) bool { return !op.Rotates() }) {
		keep = slices.AppendSeq(keep, maps.Keys(p.state.Goals))
	}
	if err := p.prune(ctx, &appsv1.StatefulSetList{}, componentMember, keep...); err != nil {
		return err
	}
	return p.prune(ctx, &corev1.ServiceList{}, componentMember, keep...)
}
