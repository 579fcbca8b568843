package operator

import (
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// This file recognizes what the operator of 0.3.0 stored.

// derivesKey marks the records of a group whose maxmemory follows its memory limit. A group of 0.3.0 lacks it, and may
// already hold more data than that would allow. annotationDerives repeats it on the key Secret, for a recovery.
const derivesKey, annotationDerives = "kubernetes/derives-maxmemory", "redfleet.io/derives-maxmemory"

// schedulesFlatBackups reports whether the group's CronJob writes backups directly under the URL, without the namespace.
func (g group) schedulesFlatBackups(schedule *batchv1.CronJob) bool {
	if g.Spec.Backup == nil || !metav1.IsControlledBy(schedule, g) {
		return false
	}
	return slices.ContainsFunc(schedule.Spec.JobTemplate.Spec.Template.Spec.Containers, func(c corev1.Container) bool {
		return slices.Contains(c.Command, g.Spec.Backup.URL)
	})
}
