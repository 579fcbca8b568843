package operator

import (
	"slices"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestJobsAwaitMembers(t *testing.T) {
	g := parse(t, "members: 2, backup: {url: 's3://b'}, init: {restore: {url: 's3://b'}}")
	restore, err := g.initJob(backupOwner{})
	errtest.Must(t, err)
	backup, err := g.backupCronJob(backupOwner{})
	errtest.Must(t, err)
	want := corev1.EnvVar{Name: "POD_PEERS", Value: "shop-0.apps.svc:6480 shop-1.apps.svc:6480"}
	for name, job := range map[string]batchv1.JobSpec{"restore": restore.Spec, "backup": backup.Spec.JobTemplate.Spec} {
		if env := job.Template.Spec.InitContainers[0].Env; !slices.Contains(env, want) {
			t.Errorf("the %s Job has %v", name, env)
		}
	}
}
