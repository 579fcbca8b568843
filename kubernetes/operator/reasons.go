package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/internal/fleet"
)

// whyStuck returns Kubernetes' reason why it cannot run redfleet's containers in a pod, or "".
func whyStuck(pod *corev1.Pod) string {
	for _, c := range pod.Status.Conditions {
		if c.Reason == corev1.PodReasonUnschedulable {
			return c.Message
		}
	}
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		w, ours := c.State.Waiting, slices.Contains([]string{"redis", "install", "proxy"}, c.Name)
		if !ours || w == nil || w.Reason == "PodInitializing" || w.Reason == "ContainerCreating" {
			continue
		}
		if last := c.LastTerminationState.Terminated; w.Reason == "CrashLoopBackOff" && last != nil {
			lines := strings.Split(strings.TrimSpace(last.Message), "\n")
			return fmt.Sprintf("%s: %.200s", w.Reason, cmp.Or(lines[len(lines)-1], last.Reason))
		}
		return strings.TrimSuffix(fmt.Sprintf("%s: %.200s", w.Reason, w.Message), ": ")
	}
	return ""
}

// whyKilled returns a reason if a member's container or its stopped server was last killed for lack of memory. Under cgroup
// v1 the kernel kills only the server, which Kubernetes does not report.
func whyKilled(pod *corev1.Pod, server *fleet.InstanceReport) string {
	limit := memoryLimit(pod.Spec)
	if limit == 0 {
		return ""
	}
	advice := fmt.Sprintf("its memory limit of %dMi; raise spec.resources.limits.memory", limit>>20)
	for _, c := range pod.Status.ContainerStatuses {
		end := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated)
		if c.Name == "redis" && !c.Ready && end != nil && end.Reason == "OOMKilled" {
			return "OOMKilled at " + advice
		}
	}
	if server != nil && strings.Contains(server.Unit.Exit, "killed") {
		return "its server was killed, probably by the OOM killer at " + advice
	}
	return ""
}

// whyNoProxies returns Kubernetes' reason why a proxy is missing, in parentheses, or "".
func (p *pass) whyNoProxies(ctx context.Context, d *appsv1.Deployment) string {
	for _, c := range d.Status.Conditions {
		if c.Type == appsv1.DeploymentReplicaFailure && c.Status == corev1.ConditionTrue {
			return " (" + c.Message + ")"
		}
	}
	for _, pod := range p.listPods(ctx, p.g.labels(componentProxy)) {
		if why := whyStuck(&pod); why != "" {
			return " (" + why + ")"
		}
	}
	return ""
}

// jobProblem returns why a Job has failed or cannot start, or "".
func (p *pass) jobProblem(ctx context.Context, job *batchv1.Job) string {
	pods := p.jobPods(ctx, job)
	switch c := jobFailure(job); {
	case c != nil && len(pods) > 0:
		var causes []string // a retry may only report the partial data of the first attempt
		for _, pod := range []*corev1.Pod{&pods[len(pods)-1], &pods[0]} {
			causes = append(causes, cmp.Or(pod.Status.Message, lastError(pod), c.Message))
		}
		return strings.Join(slices.Compact(causes), "; on the last attempt: ")
	case c != nil:
		return c.Message
	case len(pods) == 0:
		return p.lastWarning(ctx, job)
	case pods[0].Status.Phase == corev1.PodPending && commandStatus(&pods[0]).State.Running == nil:
		return cmp.Or(whyStuck(&pods[0]), p.lastWarning(ctx, &pods[0]))
	}
	return ""
}

// lastWarning returns the message of an object's newest Warning event, or "" if a controller has created a pod since. Only
// events report a missing Secret or a refused pod.
func (p *pass) lastWarning(ctx context.Context, obj client.Object) string {
	p.poll = true
	var events corev1.EventList
	of := client.MatchingFields{"involvedObject.uid": string(obj.GetUID())}
	_ = p.live.List(ctx, &events, client.InNamespace(p.g.Namespace), of) // empty on failure
	slices.SortStableFunc(events.Items, func(a, b corev1.Event) int { return a.LastTimestamp.Compare(b.LastTimestamp.Time) })
	for _, e := range slices.Backward(events.Items) {
		if e.Type == corev1.EventTypeWarning {
			return e.Message
		} else if e.Reason == "SuccessfulCreate" {
			break
		}
	}
	return ""
}

// lastError returns the error with which the pod's command last exited, or "".
func lastError(pod *corev1.Pod) string {
	c := commandStatus(pod)
	end := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated)
	if end == nil || end.ExitCode == 0 || c.State.Running != nil {
		return ""
	} else if end.Reason == "OOMKilled" {
		return "OOMKilled; raise the memory limit in spec.jobs.resources"
	}
	start := strings.LastIndex("\n"+end.Message, "\nredfleet ") // the message is the end of the output
	return strings.Join(strings.Fields(end.Message[max(start, 0):]), " ")
}
