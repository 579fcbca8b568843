package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

const (
	// Status.Health has these values while the pods stop, and afterwards.
	healthHibernating, healthHibernated = "hibernating", "hibernated"
	// annotationSave on a pod identifies the last snapshot that the operator requested.
	annotationSave = "redfleet.io/save"
)

// hibernating reports whether the group's pods are stopping or have stopped.
func (g group) hibernating() bool {
	return g.Spec.Hibernate && (g.Status.Health == healthHibernating || g.Status.Health == healthHibernated)
}

// hibernationConditions returns the conditions Ready and Available while the group is hibernating. A hibernated group
// has no condition Ready, because deployment tools would wait for it to become true.
func (g group) hibernationConditions() (ready, available metav1.Condition) {
	available = metav1.Condition{Status: metav1.ConditionFalse, Reason: "Hibernation",
		Message: "the group is " + g.Status.Health + "; set spec.hibernate to false to wake it and apply other changes"}
	if g.Status.Health == healthHibernated {
		return metav1.Condition{}, available
	}
	return available, available
}

// shouldHibernate reports whether the spec asks for hibernation, every member can stop safely, and nothing that needs
// the pods has to finish first.
func (p *pass) shouldHibernate(ctx context.Context) (_ bool, refused error) {
	members := p.listPods(ctx, p.g.labels(componentMember))
	if !p.g.Spec.Hibernate || len(members) == 0 {
		return p.g.Spec.Hibernate, nil
	}
	if err := p.checkHibernation(); err != nil {
		return false, err
	}
	if i := slices.IndexFunc(members, p.isUnreachable); i >= 0 {
		p.waitFor(fmt.Sprintf("pod %s to be reachable before hibernating; check its node %s", members[i].Name, members[i].Spec.NodeName))
		return false, nil
	}
	running := func(op fleet.Operation) bool {
		return !op.Halted && op.Paused == "" && op.Phase != fleet.OperationGrace
	}
	loadsInitialData := p.g.Spec.Init != nil && !p.g.Status.Initialized && p.serving()
	if !p.g.hibernating() && (p.isOpen(running) || loadsInitialData) {
		p.waitFor("the current change to finish before hibernating")
		return false, nil
	}
	return true, nil
}

// isUnreachable reports whether a member's node is lost, so that the member could neither save nor stop. Its agent falls
// silent most of a minute before Kubernetes notices, and its kubelet's last report stays.
func (p *pass) isUnreachable(pod corev1.Pod) bool {
	member := pod.Labels[labelMember]
	silent := p.state.WhyUnresponsive(member) != "" || !p.state.Reports[member].Alive && !p.g.hibernating()
	return p.nodes.isLost(pod.Spec.NodeName) || silent && pod.DeletionTimestamp == nil && commandStatus(&pod).Ready
}

// hibernate stops the proxies and backups, and then the members. An ordinary pass creates everything again.
func (p *pass) hibernate(ctx context.Context) error {
	s, members := &p.g.Status, p.listPods(ctx, p.g.labels(componentMember))
	s.Health, s.Master, s.Members = healthHibernating, "", len(members)
	meta.RemoveStatusCondition(&s.Conditions, v1alpha1.BackupHealthy)
	err := errors.Join(p.maintainClaims(ctx), p.prune(ctx, &batchv1.CronJobList{}, componentJob),
		p.prune(ctx, &policyv1.PodDisruptionBudgetList{}, ""))
	for _, component := range []string{componentProxy, componentLog} { // the log archives the last writes
		err = errors.Join(err, p.prune(ctx, &appsv1.DeploymentList{}, component))
		onLostNode := func(pod corev1.Pod) bool { return p.nodes.isLost(pod.Spec.NodeName) }
		if pods := slices.DeleteFunc(p.listPods(ctx, p.g.labels(component)), onLostNode); len(pods) > 0 {
			p.waitFor("pod " + pods[0].Name + " to stop")
			return err
		}
	}
	if len(members) == 0 {
		s.Health = healthHibernated
	}
	return errors.Join(err, p.stopMembers(ctx, members))
}

// stopMembers saves the data and stops the masters, whose replicas then receive the last writes. The others follow.
func (p *pass) stopMembers(ctx context.Context, pods []corev1.Pod) error {
	var sets appsv1.StatefulSetList
	ours := client.MatchingLabels(p.g.labels(componentMember))
	if err := p.live.List(ctx, &sets, client.InNamespace(p.g.Namespace), ours); err != nil {
		return err
	}
	stopped := map[string]bool{}
	for _, set := range sets.Items {
		if *set.Spec.Replicas == 0 {
			stopped[podOf(set.Name)] = true
		}
	}
	if i := slices.IndexFunc(pods, func(pod corev1.Pod) bool { return stopped[pod.Name] }); i >= 0 {
		p.waitFor("pod " + pods[i].Name + " to stop")
		return nil
	}
	var masters []string
	allSaved := true
	for _, pod := range pods {
		role, saved, err := p.save(ctx, &pod)
		if err != nil {
			return fmt.Errorf("cannot save the data of pod %s before hibernating: %w", pod.Name, err)
		}
		if allSaved = allSaved && saved; role == fleet.RoleMaster && len(stopped) == 0 {
			masters = append(masters, pod.Labels[labelMember])
		}
	}
	if len(pods) > 0 {
		p.poll = true
		p.waitFor("the members to save their data")
	}
	var err error
	for _, set := range sets.Items {
		if allSaved && (len(masters) == 0 || slices.Contains(masters, set.Name)) {
			ownsClaim := p.g.deletesData() && set.DeletionTimestamp == nil
			err = errors.Join(err, p.scale(ctx, &set, 0), p.setClaimOwner(ctx, &set, ownsClaim))
		}
	}
	for _, pod := range pods {
		if allSaved && len(masters) == 0 && len(pod.OwnerReferences) == 0 { // its StatefulSet was being recreated
			err = errors.Join(err, p.remove(ctx, &pod))
		}
	}
	return err
}

// save makes a member's server write a snapshot, and reports whether it has finished or is not running. A replica saves
// again if it takes over from a stopping master.
func (p *pass) save(ctx context.Context, pod *corev1.Pod) (_ fleet.Role, saved bool, _ error) {
	member := pod.Labels[labelMember]
	goal := p.state.InstanceGoal(member, p.g.Name, fleet.KindRedis)
	if !isReady(pod) && (!p.runsInstances(member) || pod.Status.Phase != corev1.PodRunning) {
		return "", true, nil
	} else if goal == nil {
		return "", false, errors.New("the records lack this member; recover them")
	}
	server, err := p.connect(ctx, goal.Addr)
	if err != nil {
		return "", false, err
	}
	defer server.Close()
	info, err := server.Observe(ctx)
	request := hash(p.g.Generation, info.RunID, info.Role)
	requested := pod.Annotations[annotationSave] == request
	switch {
	case errors.Is(err, syscall.ECONNREFUSED) && !isReady(pod), info.Loading:
		return "", true, nil
	case err != nil, info.Snapshot, info.AOFRewrite:
		return info.Role, false, err
	case requested && info.SaveOK:
		return info.Role, true, nil
	case requested:
		return "", false, errors.Join(errors.New("BGSAVE failed; see its log, and check its volume"), server.BeginSave(ctx))
	}
	if err := server.BeginSave(ctx); err != nil {
		return "", false, err
	}
	return info.Role, false, p.annotate(ctx, pod, map[string]string{annotationSave: request})
}

// connect returns a client of one of the group's servers.
func (p *pass) connect(ctx context.Context, addr fleet.Addr) (*redis.Server, error) {
	entry, _, readErr := p.fleet.target.Client.Get(ctx, fleet.KeysOf(p.g.Name).Secret(p.g.Name))
	secret, decodeErr := records.Decode[fleet.Secret](entry.Key, entry.Value)
	s, err := shards.Open(p.state, p.fleet.key, secret, redis.Network{Dialer: memberDialer{p.fleets.services, p.g}})
	if err = cmp.Or(readErr, decodeErr, err); err != nil {
		return nil, err
	}
	return s.Network.Server(addr, s.Password), nil
}
