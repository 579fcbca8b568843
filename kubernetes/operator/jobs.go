package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

// defaultDeadline is the default of spec.jobs.deadline.
const defaultDeadline = 6 * time.Hour

// jobRevision identifies what a Job with this task takes from the spec.
func (g group) jobRevision(task ...any) string { return hash(task, g.revision(), g.Spec.Jobs) }

// job returns a Job that runs command with the engine at hand, and with files in /etc/redfleet. It takes the members'
// pod template, for their registry credentials, tolerations and node affinity.
func (g group) job(command []string, files ...*corev1.SecretProjection) (batchv1.JobSpec, error) {
	resources := *g.Spec.Resources.DeepCopy()
	if limit, limited := resources.Limits[corev1.ResourceMemory]; limited { // for a server with the data, and the command
		limit.Add(resource.MustParse("512Mi"))
		resources.Limits[corev1.ResourceMemory] = limit
	}
	t := g.enginePod(componentJob, corev1.Container{Resources: resources},
		map[string]string{"HOME": "/tmp", "SSL_CERT_DIR": "/etc/ssl/certs:/redfleet", "TMPDIR": "/tmp", "AWS_SHARED_CREDENTIALS_FILE": "/etc/redfleet/s3"})
	t.Annotations = map[string]string{"kubectl.kubernetes.io/default-container": "redis"}
	addFiles(&t, files...)
	err := merge(&t, g.Spec.PodTemplate, "spec.podTemplate")
	adaptToJob(&t.Spec, command)
	for _, containers := range [][]corev1.Container{t.Spec.InitContainers, t.Spec.Containers} {
		for i := range containers {
			containers[i].Resources = *cmp.Or(g.Spec.Jobs.Resources, &containers[i].Resources)
		}
	}
	deadline := cmp.Or(duration(g.Spec.Jobs.Deadline).Std(), defaultDeadline)
	return batchv1.JobSpec{Template: t, BackoffLimit: new(int32(2)), ActiveDeadlineSeconds: new(max(1, int64(deadline.Seconds())))}, err
}

// adaptToJob sets a pod's command, and removes the parts of spec.podTemplate that only work in a member.
func adaptToJob(pod *corev1.PodSpec, command []string) {
	pod.RestartPolicy = corev1.RestartPolicyNever
	pod.TopologySpreadConstraints, pod.ReadinessGates = nil, nil
	if pod.Affinity != nil {
		pod.Affinity = &corev1.Affinity{NodeAffinity: pod.Affinity.NodeAffinity}
	}
	isData := func(v corev1.Volume) bool { return v.Name == "data" }
	pod.Volumes = append(slices.DeleteFunc(pod.Volumes, isData), emptyDir("data")) // an init container may mount it
	pod.Containers = slices.DeleteFunc(pod.Containers, func(c corev1.Container) bool { return c.Name != "redis" })
	changesMemberMount := func(m corev1.VolumeMount) bool { return m.Name == "" }
	for i, c := range pod.Containers {
		pod.Containers[i] = corev1.Container{Name: c.Name, Image: c.Image, ImagePullPolicy: c.ImagePullPolicy,
			Command: command, WorkingDir: c.WorkingDir, Env: c.Env, EnvFrom: c.EnvFrom, Resources: c.Resources,
			VolumeMounts: slices.DeleteFunc(c.VolumeMounts, changesMemberMount), SecurityContext: c.SecurityContext,
			TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError}
	}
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
	addVariable(&job.Template, "REDFLEET_S3_ROLE", "true")
	return job, err
}

func addVariable(t *corev1.PodTemplateSpec, name, value string) {
	for i := range t.Spec.Containers {
		c := &t.Spec.Containers[i]
		c.Env = append(c.Env, corev1.EnvVar{Name: name, Value: value})
	}
}

// initJob returns the Job that copies the initial data. Both commands refuse a group that has data. The name depends on
// the source, so that a corrected one gets a new Job.
func (g group) initJob(owner backupOwner) (_ *batchv1.Job, err error) {
	var job batchv1.JobSpec
	if r := g.Spec.Init.Restore; r != nil {
		of := cmp.Or(r.Of, g.Name)
		command := append([]string{binary, "restore", g.Name, "--of", of + "/" + of, "--old-key", "/etc/redfleet/old.key"},
			g.restoreFlags(owner)...)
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
	g.awaitMembers(&job.Template.Spec)
	// A Job's own deadline would delete the pod with its log.
	job.Template.Spec.ActiveDeadlineSeconds = new(min(*job.ActiveDeadlineSeconds, math.MaxInt32))
	job.ActiveDeadlineSeconds = nil
	metav1.SetMetaDataAnnotation(&job.Template.ObjectMeta, annotationRevision, g.jobRevision(g.Spec.Init))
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
	_, owner, err := p.readBackupOwner(ctx)
	if err != nil {
		return false, err
	}
	job, err := p.g.initJob(owner)
	if err != nil {
		return false, err
	}
	if err = p.cached.Get(ctx, client.ObjectKeyFromObject(job), job); apierrors.IsNotFound(err) { // a Job cannot be changed
		job, err = ensure(ctx, p, job)
	}
	if err != nil {
		return false, err
	}
	if p.markSucceeded(ctx, job); job.Status.Succeeded > 0 {
		return true, nil
	}
	why := p.jobProblem(ctx, job)
	if jobFailure(job) != nil {
		return false, fmt.Errorf("spec.init failed; see kubectl logs job/%s. To retry, correct the spec or delete the Job. If the group "+
			"already has keys, remove spec.init to keep them; to discard them, delete the resource, its volumes and Secret %s-state. "+
			"The cause: %s", job.Name, p.g.Name, why)
	} else if why != "" {
		why = " (" + why + ")"
	}
	p.waitFor("Job " + job.Name + " to copy the initial data" + why)
	return false, nil
}

// removeOutdatedInitJobs deletes the Jobs for an earlier spec, so that the corrected one runs and they do not start
// later. It spares a running Job, which would leave partial data.
func (p *pass) removeOutdatedInitJobs(ctx context.Context) error {
	jobs, err := p.listJobs(ctx, componentJob)
	for _, job := range jobs {
		revision := job.Spec.Template.Annotations[annotationRevision]
		if revision == p.g.jobRevision(p.g.Spec.Init) || job.Status.Succeeded > 0 ||
			revision == "" && jobFailure(&job) != nil { // an upgrade of the operator must not repeat an import
			continue
		}
		started := func(pod corev1.Pod) bool {
			return pod.Status.Phase != corev1.PodFailed && commandStatus(&pod).State.Running != nil || commandSucceeded(&pod)
		}
		if !slices.ContainsFunc(p.jobPods(ctx, &job), started) {
			err = errors.Join(err, p.remove(ctx, &job))
		}
	}
	return err
}

// listJobs returns the group's Jobs of a component, oldest first.
func (p *pass) listJobs(ctx context.Context, component string) ([]batchv1.Job, error) {
	var jobs batchv1.JobList
	err := p.cached.List(ctx, &jobs, client.InNamespace(p.g.Namespace), client.MatchingLabels(p.g.labels(component)))
	slices.SortFunc(jobs.Items, func(a, b batchv1.Job) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	})
	for i := range jobs.Items {
		p.markSucceeded(ctx, &jobs.Items[i])
	}
	return jobs.Items, err
}

// jobFailure returns the condition of a Job that has failed, or nil.
func jobFailure(job *batchv1.Job) *batchv1.JobCondition {
	if i := slices.IndexFunc(job.Status.Conditions, func(c batchv1.JobCondition) bool { return c.Type == batchv1.JobFailed }); i >= 0 {
		return &job.Status.Conditions[i]
	}
	return nil
}
