package operator

import (
	"context"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

const testBucket = `url: "s3://b/redis/?region=x", credentialsSecret: s3`

func TestBackupOwner(t *testing.T) {
	const flat, own, restore = "s3://b/redis/?region=x", "s3://b/redis/apps?region=x", ", init: {restore: {" + testBucket
	source := parse(t, "backup: {"+testBucket+"}")
	source.UID = "1"
	old, _ := source.backupCronJob(backupOwner{Flat: true})
	current, _ := source.backupCronJob(backupOwner{Namespace: "apps"})
	copied, none := old.DeepCopy(), &batchv1.CronJob{}
	copied.OwnerReferences[0].UID = "2"
	upgraded := backupOwner{Namespace: "apps", Flat: true, Fleet: "earlier", ID: "first"}
	for name, c := range map[string]struct {
		spec      string
		recorded  backupOwner
		schedule  *batchv1.CronJob
		store, id string
	}{
		"new":                           {"", backupOwner{}, none, own, "now"},
		"its key was replaced":          {"", backupOwner{}, current, own, "now"},
		"of release 0.3.0":              {"", backupOwner{}, old, flat, "now"},
		"copied before the upgrade":     {"", backupOwner{}, copied, own, "now"},
		"copied after the upgrade":      {"", backupOwner{Namespace: "prod", Flat: true, Fleet: "now", ID: "first"}, copied, own, "now"},
		"restored":                      {restore + "}}", upgraded, none, flat, "first"},
		"restored, and init removed":    {"", backupOwner{Namespace: "apps", Fleet: "now", ID: "first"}, current, own, "first"},
		"created again empty":           {"", upgraded, none, flat, "now"},
		"created again with other data": {restore + ", namespace: prod}}", upgraded, none, flat, "now"},
	} {
		g := parse(t, "backup: {"+testBucket+"}"+c.spec)
		g.UID = source.UID
		if o := g.backupOwner(c.recorded, "now", c.schedule); o.store(flat) != c.store || o.ID != c.id {
			t.Errorf("%s: got %s and %s, want %s and %s", name, o.store(flat), o.ID, c.store, c.id)
		}
	}
}

func TestRestoreReadsOnlyTheChosenNamespace(t *testing.T) {
	for _, c := range []struct {
		fields   string
		recorded backupOwner
		want     string
	}{
		{"", backupOwner{}, "--from=s3://b/apps --or-from=s3://b --to=latest"},
		{", backup: '2026'", backupOwner{}, "--from=s3://b/apps --or-from=s3://b --backup=2026"},
		{"", backupOwner{Namespace: "apps", Flat: true}, "--from=s3://b --to=latest"},
		{"", backupOwner{Namespace: "prod", Flat: true}, "--from=s3://b/apps --to=latest"},
		{", namespace: prod", backupOwner{Namespace: "prod"}, "--from=s3://b/prod --or-from=s3://b --to=latest"},
		{", of: cart, backup: '2026', time: 2026-12-26T12:03:17Z", backupOwner{Namespace: "apps", Flat: true},
			"--from=s3://b/apps --or-from=s3://b --backup=2026 --to=2026-12-26T12:03:17Z"},
	} {
		g := parse(t, `init: {restore: {url: "s3://b", role: true`+c.fields+"}}")
		if got := strings.Join(g.restoreFlags(g.backupOwner(c.recorded, "now", &batchv1.CronJob{})), " "); got != c.want {
			t.Errorf("%q with %+v: got %s, want %s", c.fields, c.recorded, got, c.want)
		}
	}
}

// oneCronJob has only a CronJob.
type oneCronJob struct {
	client.Client
	schedule batchv1.CronJob
}

func (c *oneCronJob) Get(_ context.Context, _ client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	*into.(*batchv1.CronJob) = c.schedule
	return nil
}

func (*oneCronJob) List(context.Context, client.ObjectList, ...client.ListOption) error { return nil }

// TestLateBackups checks an old CronJob whose store has no backup yet, as after a change of the URL.
func TestLateBackups(t *testing.T) {
	for lastRun, late := range map[time.Duration]bool{time.Hour: false, 72 * time.Hour: true} {
		cached := &oneCronJob{}
		cached.schedule.Spec.Schedule = "@daily"
		cached.schedule.Status.LastSuccessfulTime = new(metav1.NewTime(time.Now().Add(-lastRun)))
		p := &pass{operator: &operator{cached: cached, events: &events.FakeRecorder{}}, g: parse(t, "")}
		p.g.Status.Backup = &v1alpha1.BackupStatus{}
		err := p.checkExistingBackups(t.Context())
		if c := p.g.Status.Conditions; err != nil || late != (len(c) == 1 && c[0].Reason == reasonLate) {
			t.Errorf("%s after the last run: got %v, %v", lastRun, c, err)
		}
	}
}

func TestBackupsAreNotLateAfterHibernation(t *testing.T) {
	schedule := &batchv1.CronJob{Spec: batchv1.CronJobSpec{Schedule: "@daily"}}
	schedule.CreationTimestamp = metav1.Now()
	p := &pass{g: parse(t, "")}
	p.g.Status.Backup = &v1alpha1.BackupStatus{LastSuccess: new(metav1.NewTime(time.Now().AddDate(0, -1, 0)))}
	if c := p.jobsCondition(t.Context(), schedule, nil); c.Reason == reasonLate {
		t.Errorf("got %v", c)
	}
}

func TestJobSettingsApplyToEveryContainer(t *testing.T) {
	g := parse(t, `resources: {limits: {memory: 8Gi}}, jobs: {resources: {limits: {memory: 128Mi}}, deadline: 1h},
		podTemplate: {spec: {containers: [{name: redis, resources: {limits: {memory: 9Gi}}}]}}`)
	job, err := g.job(nil)
	if err != nil || *job.ActiveDeadlineSeconds != 3600 {
		t.Fatalf("got %+v, %v", job, err)
	}
	for _, c := range append(job.Template.Spec.InitContainers, job.Template.Spec.Containers...) {
		if got := c.Resources.Limits.Memory().String(); got != "128Mi" {
			t.Errorf("%s has the limit %s", c.Name, got)
		}
	}
}

func TestUnresolvedJobs(t *testing.T) {
	job := func(name, store string, ended int64, succeeded bool) (j batchv1.Job) {
		j.Name, j.Spec.Template.Spec.Containers = name, []corev1.Container{{Command: []string{store}}}
		if at := metav1.Unix(ended, 0); succeeded {
			j.Status = batchv1.JobStatus{Succeeded: 1, CompletionTime: &at}
		} else if ended > 0 {
			j.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobFailed, LastTransitionTime: at}}
		}
		return j
	}
	status, names := &v1alpha1.BackupStatus{URL: "here"}, ""
	for _, j := range unresolved([]batchv1.Job{job("stuck", "here", 0, false), job("earlier", "here", 1, false),
		job("good", "here", 2, true), job("later", "here", 3, false), job("elsewhere", "there", 4, true)}, status) {
		names += j.Name + " "
	}
	if names != "stuck later " || status.LastSuccess.Unix() != 2 {
		t.Errorf("got %q and the last success %v", names, status.LastSuccess)
	}
}

func TestLateAfterTwoScheduledTimes(t *testing.T) {
	last := time.Date(2026, 12, 26, 3, 5, 0, 0, time.UTC)
	for after, want := range map[time.Duration]bool{25 * time.Hour: false, 47 * time.Hour: false, 48 * time.Hour: true} {
		if got := isLate("0 3 * * *", last, last.Add(after)); got != want {
			t.Errorf("after %s: got %t", after, got)
		}
	}
}
