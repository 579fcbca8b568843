package operator

import (
	"cmp"
	"slices"
	"strconv"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

// job returns a Job that runs command with the engine at hand, and with files in /etc/redfleet. It takes the members'
// pod template, for their registry credentials and tolerations.
func (g group) job(command []string, files ...*corev1.SecretProjection) (batchv1.JobSpec, error) {
	t := g.enginePod(componentJob, corev1.Container{Command: command},
		map[string]string{"HOME": "/tmp", "SSL_CERT_DIR": "/etc/ssl/certs:/redfleet", "TMPDIR": "/tmp", "AWS_SHARED_CREDENTIALS_FILE": "/etc/redfleet/s3"})
	t.Spec.RestartPolicy = corev1.RestartPolicyNever
	addFiles(&t, files...)
	err := merge(&t, g.Spec.PodTemplate, "spec.podTemplate")
	// A sidecar would keep the Job from completing.
	t.Spec.Containers = slices.DeleteFunc(t.Spec.Containers, func(c corev1.Container) bool { return c.Name != "redis" })
	t.Spec.Affinity = nil
	return batchv1.JobSpec{Template: t, BackoffLimit: new(int32(2))}, err
}

func bucketCredentials(b v1alpha1.Bucket) *corev1.SecretProjection {
	return secretFiles(b.CredentialsSecret, corev1.KeyToPath{Key: "credentials", Path: "s3"})
}

// backupScript takes the group, the store and the number of backups to keep.
const backupScript = binary + ` backup --to "$2" -- "$1" && ` + binary + ` backup verify "$1" --from "$2" && ` +
	binary + ` backup expire "$1" --from "$2" --keep "$3" --yes`

func (g group) backupCronJob() (*batchv1.CronJob, error) {
	b := g.Spec.Backup
	job, err := g.job([]string{"/bin/sh", "-c", backupScript, "backup", g.Name, b.URL, strconv.Itoa(b.Keep)}, bucketCredentials(b.Bucket))
	return &batchv1.CronJob{ObjectMeta: g.meta(g.Name+"-backup", componentJob), Spec: batchv1.CronJobSpec{
		Schedule: b.Schedule, ConcurrencyPolicy: batchv1.ForbidConcurrent, JobTemplate: batchv1.JobTemplateSpec{Spec: job}}}, err
}

// initJob returns the Job that copies the initial data. Both commands refuse a group that has data. The name depends on
// the source, so that a corrected one gets a new Job.
func (g group) initJob() (*batchv1.Job, error) {
	var command []string
	var files []*corev1.SecretProjection
	if r := g.Spec.Init.Restore; r != nil {
		of := cmp.Or(r.Of, g.Name)
		command = []string{binary, "restore", g.Name, "--from", r.URL, "--of", of + "/" + of, "--old-key", "/etc/redfleet/old.key"}
		files = append(files, bucketCredentials(r.Bucket), secretFiles(of+"-key", corev1.KeyToPath{Key: fleetKeyFile, Path: "old.key"}))
	} else {
		i := g.Spec.Init.Import
		command = []string{binary, "import", g.Name, "--from", i.From, "--cut-over"}
		if s := i.PasswordSecret; s != nil {
			command = append(command, "--password-file", "/etc/redfleet/source")
			files = append(files, secretFiles(s.Name, corev1.KeyToPath{Key: s.Key, Path: "source"}))
		}
	}
	job, err := g.job(command, files...)
	return &batchv1.Job{ObjectMeta: g.meta(g.Name+"-init-"+hash(g.Spec.Init)[:6], componentJob), Spec: job}, err
}
