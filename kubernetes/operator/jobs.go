package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

// job returns a Job that runs command with the engine at hand, and with files in /etc/redfleet. It takes the members'
// pod template, for their registry credentials and tolerations.
func (g group) job(command []string, files ...*corev1.SecretProjection) (batchv1.JobSpec, error) {
	resources := *g.Spec.Resources.DeepCopy()
	if limit, limited := resources.Limits[corev1.ResourceMemory]; limited { // for a server with the data, and the command
		limit.Add(resource.MustParse("512Mi"))
		resources.Limits[corev1.ResourceMemory] = limit
	}
	t := g.enginePod(componentJob, corev1.Container{Command: command, Resources: resources},
		map[string]string{"HOME": "/tmp", "SSL_CERT_DIR": "/etc/ssl/certs:/redfleet", "TMPDIR": "/tmp", "AWS_SHARED_CREDENTIALS_FILE": "/etc/redfleet/s3"})
	t.Spec.RestartPolicy = corev1.RestartPolicyNever
	addFiles(&t, files...)
	err := merge(&t, g.Spec.PodTemplate, "spec.podTemplate")
	// A sidecar would keep the Job from completing.
	t.Spec.Containers = slices.DeleteFunc(t.Spec.Containers, func(c corev1.Container) bool { return c.Name != "redis" })
	t.Spec.Affinity = nil
	return batchv1.JobSpec{Template: t, BackoffLimit: new(int32(2))}, err
}

// bucketJob is like job, with access to a bucket. The platform adds the web identity of a role to every pod of a
// ServiceAccount, so such a Job has one that members and proxies do not use.
func (g group) bucketJob(b v1alpha1.Bucket, command []string, files ...*corev1.SecretProjection) (batchv1.JobSpec, error) {
	if !b.Role {
		keys := secretFiles(b.CredentialsSecret, corev1.KeyToPath{Key: "credentials", Path: "s3"})
		return g.job(command, slices.Insert(files, 0, keys)...)
	}
	job, err := g.job(command, files...)
	job.Template.Spec.ServiceAccountName = g.account() + backupSuffix
	for i := range job.Template.Spec.Containers {
		c := &job.Template.Spec.Containers[i]
		c.Env = append(c.Env, corev1.EnvVar{Name: "REDFLEET_S3_ROLE", Value: "true"})
	}
	return job, err
}

// backupScript takes the group, the store and the number of backups to keep.
const backupScript = binary + ` backup --to "$2" -- "$1" && ` + binary + ` backup verify "$1" --from "$2" && ` +
	binary + ` backup expire "$1" --from "$2" --keep "$3" --yes`

func (g group) backupCronJob() (*batchv1.CronJob, error) {
	b := g.Spec.Backup
	job, err := g.bucketJob(b.Bucket, []string{"/bin/sh", "-c", backupScript, "backup", g.Name, b.URL, strconv.Itoa(b.Keep)})
	return &batchv1.CronJob{ObjectMeta: g.meta(g.Name+"-backup", componentJob), Spec: batchv1.CronJobSpec{
		Schedule: b.Schedule, ConcurrencyPolicy: batchv1.ForbidConcurrent,
		JobTemplate: batchv1.JobTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: g.labels(componentBackup)}, Spec: job}}}, err
}

// initJob returns the Job that copies the initial data. Both commands refuse a group that has data. The name depends on
// the source, so that a corrected one gets a new Job.
func (g group) initJob() (_ *batchv1.Job, err error) {
	var job batchv1.JobSpec
	if r := g.Spec.Init.Restore; r != nil {
		of := cmp.Or(r.Of, g.Name)
		command := []string{binary, "restore", g.Name, "--from", r.URL, "--of", of + "/" + of, "--old-key", "/etc/redfleet/old.key"}
		job, err = g.bucketJob(r.Bucket, command, secretFiles(of+"-key", corev1.KeyToPath{Key: fleetKeyFile, Path: "old.key"}))
	} else {
		i := g.Spec.Init.Import
		var files []*corev1.SecretProjection
		command := []string{binary, "import", g.Name, "--from", i.From, "--cut-over"}
		if s := i.PasswordSecret; s != nil {
			command = append(command, "--password-file", "/etc/redfleet/source")
			files = append(files, secretFiles(s.Name, corev1.KeyToPath{Key: s.Key, Path: "source"}))
		}
		job, err = g.job(command, files...)
	}
	return &batchv1.Job{ObjectMeta: g.meta(g.Name+"-init-"+hash(g.Spec.Init)[:6], componentJob), Spec: job}, err
}

// initializedKey records in the store that the initial data has been copied. The status alone would lose that when the
// resource is created again.
const initializedKey = "kubernetes/initialized"

// copyInitialData runs the Job for spec.init once, and reports whether it has succeeded.
func (p *pass) copyInitialData(ctx context.Context) (done bool, _ error) {
	if _, done, err := p.fleet.target.Client.Get(ctx, initializedKey); done || err != nil {
		return done, err
	}
	if !p.g.Status.Initialized {
		if done, err := p.runInitJob(ctx); !done {
			return false, err
		}
	}
	_, err := p.fleet.target.Client.Txn(ctx, consul.Set(initializedKey, nil))
	return err == nil, err
}

func (p *pass) runInitJob(ctx context.Context) (done bool, _ error) {
	if !p.serving() {
		return false, nil
	}
	job, err := p.g.initJob()
	if err != nil {
		return false, err
	}
	if err = p.cached.Get(ctx, client.ObjectKeyFromObject(job), job); apierrors.IsNotFound(err) { // a Job cannot be changed
		_, err = ensure(ctx, p.operator, job)
	}
	if failed(job) {
		return false, fmt.Errorf("spec.init failed; see kubectl logs job/%s. To retry, correct the spec or delete the Job. If the group "+
			"already has keys, remove spec.init to keep them; to discard them, delete the resource, its volumes and Secret %s-state", job.Name, p.g.Name)
	}
	if job.Status.Succeeded == 0 {
		p.waitFor("Job " + job.Name + " to copy the initial data")
	}
	return job.Status.Succeeded > 0, err
}

func failed(job *batchv1.Job) bool {
	return slices.ContainsFunc(job.Status.Conditions, func(c batchv1.JobCondition) bool { return c.Type == batchv1.JobFailed })
}

// scheduleBackups maintains the CronJob, and reports whether the newest backup has failed.
func (p *pass) scheduleBackups(ctx context.Context) error {
	if p.g.Spec.Backup == nil {
		return p.prune(ctx, &batchv1.CronJobList{}, componentJob)
	}
	if !p.g.Status.Initialized { // a backup of the empty group would become the newest
		return nil
	}
	schedule, err := p.g.backupCronJob()
	if err == nil {
		_, err = ensure(ctx, p.operator, schedule)
	}
	var jobs batchv1.JobList
	if err == nil {
		err = p.cached.List(ctx, &jobs, client.InNamespace(p.g.Namespace), client.MatchingLabels(p.g.labels(componentBackup)))
	}
	if err != nil || len(jobs.Items) == 0 {
		return err
	}
	newest := slices.MaxFunc(jobs.Items, func(a, b batchv1.Job) int { return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) })
	if failed(&newest) {
		p.waits = append(p.waits, "the last backup failed; see kubectl logs job/"+newest.Name)
	}
	return nil
}
