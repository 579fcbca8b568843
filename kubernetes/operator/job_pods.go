package operator

import (
	"context"
	"errors"
	"fmt"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const (
	// endPod takes a final phase. The kubelet then stops the remaining containers and keeps all logs, but it notices the
	// phase only if the metadata changes too.
	endPod    = `{"metadata": {"annotations": {"redfleet.io/result": %[1]q}}, "status": {"phase": %[1]q}}`
	noRetries = `{"spec": {"backoffLimit": 0}}`
)

// commandStatus returns the status of redfleet's container in the pod of a Job or of the backup log.
func commandStatus(pod *corev1.Pod) corev1.ContainerStatus {
	for _, c := range pod.Status.ContainerStatuses {
		if c.Name == "redis" {
			return c
		}
	}
	return corev1.ContainerStatus{}
}

func commandSucceeded(pod *corev1.Pod) bool {
	end := commandStatus(pod).State.Terminated
	return end != nil && end.ExitCode == 0
}

// endJobs gives each pod the result of its command, because an injected sidecar would keep the Job running. It also
// prevents retries after a pod's deadline, or if only a sidecar has failed.
func (p *pass) endJobs(ctx context.Context) (all error) {
	for _, pod := range p.listPods(ctx, p.g.labels(componentJob)) {
		var err error
		failed := pod.Status.Phase == corev1.PodFailed
		active := !failed && pod.Status.Phase != corev1.PodSucceeded
		switch {
		case active && len(pod.Spec.Containers) > 1 && commandStatus(&pod).State.Terminated != nil:
			phase := corev1.PodFailed
			if commandSucceeded(&pod) {
				phase = corev1.PodSucceeded
			}
			err = p.live.Status().Patch(ctx, &pod, client.RawPatch(types.MergePatchType, fmt.Appendf(nil, endPod, phase)))
		case failed && (commandSucceeded(&pod) || pod.Status.Reason == "DeadlineExceeded"):
			var job batchv1.Job
			err = p.cached.Get(ctx, client.ObjectKey{Namespace: pod.Namespace, Name: pod.Labels[batchv1.JobNameLabel]}, &job)
			if err == nil && metav1.IsControlledBy(&pod, &job) && *job.Spec.BackoffLimit > 0 {
				err = p.live.Patch(ctx, &job, client.RawPatch(types.MergePatchType, []byte(noRetries)))
			}
		}
		all = errors.Join(all, client.IgnoreNotFound(err))
	}
	return all
}

// jobPods returns a Job's pods, newest first, without those of an earlier Job with the same name.
func (p *pass) jobPods(ctx context.Context, job *batchv1.Job) []corev1.Pod {
	return p.listPods(ctx, client.MatchingLabels{batchv1.ControllerUidLabel: string(job.UID)})
}

// markSucceeded marks this copy of a Job as complete if its command has succeeded, regardless of any sidecar.
func (p *pass) markSucceeded(ctx context.Context, job *batchv1.Job) {
	for _, pod := range p.jobPods(ctx, job) {
		if job.Status.CompletionTime == nil && commandSucceeded(&pod) {
			job.Status = batchv1.JobStatus{Succeeded: 1, CompletionTime: &commandStatus(&pod).State.Terminated.FinishedAt}
		}
	}
}
