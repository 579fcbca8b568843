package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

const (
	componentLog = "backup-log"
	reasonLate   = "BackupLate"

	// backupScript takes the group, the store and the number of backups to keep.
	backupScript = binary + ` backup --to "$2" -- "$1" && ` + binary + ` backup verify "$1" --from "$2" && ` +
		binary + ` backup expire "$1" --from "$2" --keep "$3" --yes`
	// logProbe prints the log's status, which Kubernetes copies into an event if the probe fails.
	logProbe = `read -r status </tmp/status && echo "$status" && [ "$status" = ok ]`
)

// backupJob returns a Job that runs command on the owner's backups.
func (g group) backupJob(o backupOwner, command ...string) (batchv1.JobSpec, error) {
	job, err := g.bucketJob(g.Spec.Backup.Bucket, command)
	addVariable(&job.Template, "REDFLEET_BACKUP_FLEET_ID", o.ID)
	metav1.SetMetaDataAnnotation(&job.Template.ObjectMeta, annotationRevision, g.jobRevision(command, g.Spec.Backup.Bucket))
	return job, err
}

func (g group) backupCronJob(o backupOwner) (*batchv1.CronJob, error) {
	b, script := g.Spec.Backup, backupScript
	if b.KeepFor != "" {
		script += " --keep-for " + duration(b.KeepFor).String()
	}
	job, err := g.backupJob(o, "/bin/sh", "-c", script, "backup", g.Name, o.store(b.URL), strconv.Itoa(b.Keep))
	g.awaitMembers(&job.Template.Spec)
	return &batchv1.CronJob{ObjectMeta: g.meta(g.Name+backupSuffix, componentJob), Spec: batchv1.CronJobSpec{
		Schedule: b.Schedule, ConcurrencyPolicy: batchv1.ForbidConcurrent,
		JobTemplate: batchv1.JobTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: g.labels(componentBackup)}, Spec: job}}}, err
}

// logDeployment returns the pod that archives every write. It is stopped before it is replaced, because a copy from
// another namespace has that namespace's store.
func (g group) logDeployment(o backupOwner) (*appsv1.Deployment, error) {
	job, err := g.backupJob(o, binary, "backup-log", g.Name, "--to="+o.store(g.Spec.Backup.URL),
		"--spool=/tmp/spool", "--status-file=/tmp/status")
	t := job.Template
	t.Labels[labelComponent], t.Spec.RestartPolicy = componentLog, corev1.RestartPolicyAlways
	for _, containers := range [][]corev1.Container{t.Spec.InitContainers, t.Spec.Containers} {
		for i := range containers {
			if g.Spec.Jobs.Resources == nil { // it loads no data
				containers[i].Resources.Requests = corev1.ResourceList{
					corev1.ResourceCPU: resource.MustParse("10m"), corev1.ResourceMemory: resource.MustParse("32Mi")}
			}
		}
	}
	for i := range t.Spec.Containers {
		t.Spec.Containers[i].ReadinessProbe = &corev1.Probe{InitialDelaySeconds: 10, TimeoutSeconds: 3,
			ProbeHandler: corev1.ProbeHandler{Exec: &corev1.ExecAction{Command: []string{"/bin/sh", "-c", logProbe}}}}
	}
	return &appsv1.Deployment{ObjectMeta: g.meta(g.Name+"-"+componentLog, componentLog), Spec: appsv1.DeploymentSpec{
		Replicas: new(int32(1)), Selector: &metav1.LabelSelector{MatchLabels: g.labels(componentLog)}, Template: t,
		Strategy: appsv1.DeploymentStrategy{Type: appsv1.RecreateDeploymentStrategyType}}}, err
}

// scheduleBackups maintains the CronJob and the log, and their part of the status.
func (p *pass) scheduleBackups(ctx context.Context) error {
	status := &p.g.Status
	if p.g.Spec.Backup == nil || !status.Initialized { // a backup of the empty group would become the newest
		status.Backup = nil
		meta.RemoveStatusCondition(&status.Conditions, v1alpha1.BackupHealthy)
		return errors.Join(p.prune(ctx, &batchv1.CronJobList{}, componentJob), p.prune(ctx, &appsv1.DeploymentList{}, componentLog))
	}
	owner, err := p.recordBackupOwner(ctx)
	if err != nil {
		return err
	}
	if url := owner.store(p.g.Spec.Backup.URL); status.Backup == nil || status.Backup.URL != url {
		status.Backup = &v1alpha1.BackupStatus{URL: url}
	}
	c, jobErr := p.runBackupJobs(ctx, owner)
	logProblem, err := p.runLog(ctx, owner)
	if err = errors.Join(jobErr, err); err != nil {
		c = backupProblem("BackupNotScheduled", err.Error())
	} else if logProblem != "" && c.Status != metav1.ConditionFalse {
		c = backupProblem("BackupLogStopped", "writes are not being archived: "+logProblem)
	}
	p.setBackupCondition(c)
	return err
}

// checkExistingBackups reports failed and late backups while the resource is invalid. It leaves the CronJob as it is.
func (p *pass) checkExistingBackups(ctx context.Context) error {
	var schedule batchv1.CronJob
	err := p.cached.Get(ctx, client.ObjectKey{Namespace: p.g.Namespace, Name: p.g.Name + backupSuffix}, &schedule)
	if err != nil || p.g.Status.Backup == nil {
		return client.IgnoreNotFound(err)
	}
	jobs, err := p.listJobs(ctx, componentBackup)
	if err != nil {
		return err
	}
	if c := p.jobsCondition(ctx, &schedule, unresolved(jobs, p.g.Status.Backup)); c.Status == metav1.ConditionFalse {
		p.setBackupCondition(c)
	}
	return nil
}

func (p *pass) setBackupCondition(c metav1.Condition) {
	status := &p.g.Status
	c.Type = v1alpha1.BackupHealthy
	c.ObservedGeneration = p.g.Generation
	c.Message = fmt.Sprintf("%.900s", c.Message)
	was := meta.FindStatusCondition(status.Conditions, c.Type)
	if c.Status == metav1.ConditionFalse && (was == nil || was.Reason != c.Reason) {
		p.events.Eventf(p.g.RedisGroup, nil, corev1.EventTypeWarning, c.Reason, c.Type, "%s", c.Message)
	}
	meta.SetStatusCondition(&status.Conditions, c)
}

func backupProblem(reason, message string) metav1.Condition {
	return metav1.Condition{Status: metav1.ConditionFalse, Reason: reason, Message: message}
}

// runBackupJobs maintains the CronJob, notes the last success and returns the condition that the Jobs justify.
func (p *pass) runBackupJobs(ctx context.Context, owner backupOwner) (c metav1.Condition, _ error) {
	schedule, err := p.g.backupCronJob(owner)
	if err == nil {
		schedule, err = ensure(ctx, p, schedule)
	}
	jobs, listErr := p.listJobs(ctx, componentBackup)
	if err = cmp.Or(err, listErr); err != nil {
		return c, err
	}
	open := unresolved(jobs, p.g.Status.Backup)
	if err := p.replaceOutdated(ctx, schedule, open); err != nil {
		return c, err
	}
	return p.jobsCondition(ctx, schedule, open), nil
}

// jobsCondition returns the condition for a CronJob and its unresolved Jobs.
func (p *pass) jobsCondition(ctx context.Context, schedule *batchv1.CronJob, open []batchv1.Job) metav1.Condition {
	status := p.g.Status.Backup
	for _, job := range slices.Backward(open) {
		why, stuck := p.jobProblem(ctx, &job), "Job "+job.Name+" cannot start: "
		if jobFailure(&job) == nil && why != "" {
			return backupProblem("BackupCannotStart", stuck+why)
		} else if why == "" {
			continue
		}
		p.background = append(p.background, "the last backup failed; see kubectl logs job/"+job.Name)
		if was := meta.FindStatusCondition(p.g.Status.Conditions, v1alpha1.BackupHealthy); was != nil &&
			jobFailure(&job).Reason == batchv1.JobReasonDeadlineExceeded && strings.HasPrefix(was.Message, stuck) {
			return *was // the cause was deleted with the pod
		}
		return backupProblem("BackupFailed", "Job "+job.Name+" failed: "+why)
	}
	// After a change of the store, only the CronJob knows of the last success. After hibernation, the CronJob is new.
	lateSince := func(t *metav1.Time) bool { return t == nil || isLate(schedule.Spec.Schedule, t.Time, time.Now()) }
	switch success := cmp.Or(status.LastSuccess, schedule.Status.LastSuccessfulTime); {
	case len(open) == 0 && lateSince(success) && lateSince(&schedule.CreationTimestamp):
		return backupProblem(reasonLate, "two scheduled backups have not run; see kubectl describe cronjob "+schedule.Name)
	case status.LastSuccess == nil:
		return metav1.Condition{Status: metav1.ConditionUnknown, Reason: "NoBackupYet", Message: "no backup Job has completed yet"}
	}
	return metav1.Condition{Status: metav1.ConditionTrue, Reason: "BackupSucceeded", Message: "the last backup was taken and verified"}
}

// unresolved advances status.LastSuccess, and returns the Jobs that are unfinished or have failed since then.
func unresolved(jobs []batchv1.Job, status *v1alpha1.BackupStatus) []batchv1.Job {
	usesStore := func(c corev1.Container) bool { return slices.Contains(c.Command, status.URL) }
	for _, job := range jobs {
		here := slices.ContainsFunc(job.Spec.Template.Spec.Containers, usesStore)
		if at := job.Status.CompletionTime; at != nil && here && (status.LastSuccess == nil || status.LastSuccess.Before(at)) {
			status.LastSuccess = at
		}
	}
	return slices.DeleteFunc(jobs, func(job batchv1.Job) bool {
		c := jobFailure(&job)
		return job.Status.Succeeded > 0 || job.DeletionTimestamp != nil || c != nil && c.LastTransitionTime.Before(status.LastSuccess)
	})
}

// replaceOutdated starts one Job in place of those for an earlier spec. A stuck one would block the schedule until its
// deadline, and a correction would not be tested before the next scheduled time.
func (p *pass) replaceOutdated(ctx context.Context, schedule *batchv1.CronJob, open []batchv1.Job) (err error) {
	want, name := schedule.Spec.JobTemplate.Spec, ""
	for _, job := range open {
		if job.Spec.Template.Annotations[annotationRevision] != want.Template.Annotations[annotationRevision] {
			name, err = schedule.Name+"-"+hash(job.UID)[:6], errors.Join(err, p.remove(ctx, &job))
		}
	}
	if name == "" || err != nil {
		return err
	}
	job := &batchv1.Job{ObjectMeta: p.g.meta(name, componentBackup), Spec: want}
	job.OwnerReferences = []metav1.OwnerReference{ // for the CronJob's history limits
		{APIVersion: "batch/v1", Kind: "CronJob", Name: schedule.Name, UID: schedule.UID, Controller: new(true)}}
	_, err = ensure(ctx, p, job)
	return err
}

// isLate reports whether two scheduled times have passed. One could be due to the time zone of the cluster.
func isLate(schedule string, since, now time.Time) bool {
	s, err := cron.ParseStandard(schedule) // as the CronJob controller does
	return err == nil && now.Sub(s.Next(s.Next(since))) > time.Minute
}

// runLog maintains the pod that archives the log, and returns why it does not, or "".
func (p *pass) runLog(ctx context.Context, owner backupOwner) (problem string, _ error) {
	if !p.g.Spec.Backup.Log {
		return "", p.prune(ctx, &appsv1.DeploymentList{}, componentLog)
	}
	d, err := p.g.logDeployment(owner)
	if err == nil {
		d, err = ensure(ctx, p, d)
	}
	if err != nil || d.Status.ObservedGeneration == d.Generation && d.Status.ReadyReplicas > 0 {
		return "", err
	}
	p.waitFor("the backup log")
	if pods := p.listPods(ctx, p.g.labels(componentLog)); len(pods) > 0 && pods[0].DeletionTimestamp == nil {
		return cmp.Or(lastError(&pods[0]), whyStuck(&pods[0]), p.lastWarning(ctx, &pods[0])), nil
	}
	for _, c := range d.Status.Conditions {
		if c.Type == appsv1.DeploymentReplicaFailure {
			problem = c.Message
		}
	}
	return problem, nil
}
