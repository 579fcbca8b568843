//go:build e2e

package kubernetes

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// backedUp is a group whose schedule does not come up during a test.
const backedUp = redis8 + ", proxies: 1, backup: {schedule: '0 3 29 2 *', "

// backUp runs a Job of the CronJob, and returns its output.
func (g *group) backUp() string {
	g.t.Helper()
	g.kubectl("wait --for=create cronjob/shop-backup")
	g.kubectl("create job now --from=cronjob/shop-backup")
	g.kubectl("wait job/now --for=condition=Complete --timeout=%s", timeout/2)
	defer g.kubectl("delete job/now")
	return g.kubectl("logs job/now --container=redis")
}

// deleteData deletes the resource, its volumes and its records.
func (g *group) deleteData() {
	g.t.Helper()
	g.deleteResource()
	g.kubectl("delete persistentvolumeclaims --all")
	g.kubectl("delete secret/shop-state")
}

// copySecret copies a Secret with its labels and annotations.
func (g *group) copySecret(name string, to *group) {
	g.t.Helper()
	manifest := g.kubectl("get secret/%s --output=yaml", name)
	manifest = regexp.MustCompile(`(?m)^  (namespace|uid|resourceVersion): .*\n?`).ReplaceAllString(manifest, "")
	errtest.Must(g.t, cluster.Apply(g.t.Context(), manifest, "--namespace="+to.namespace))
}

// awaitMetric waits until an operator has this value for the group.
func (g *group) awaitMetric(name, value string) {
	g.t.Helper()
	sample := regexp.MustCompile(`(?m)^` + name + `\{.*namespace="` + g.namespace + `".*\} ` + value + `$`)
	client := http.Client{Transport: &http.Transport{DialContext: cluster.Dialer(g.clientNode), DisableKeepAlives: true}}
	g.await(func() error {
		for ip := range strings.FieldsSeq(kubectl(g.t, "--namespace=redfleet get pods --output=jsonpath={.items[*].status.podIP}")) {
			if response, err := client.Get("http://" + net.JoinHostPort(ip, "8080") + "/metrics/groups"); err == nil {
				text, _ := io.ReadAll(response.Body)
				if response.Body.Close(); sample.Match(text) {
					return nil
				}
			}
		}
		return fmt.Errorf("no operator has %s", sample)
	})
}

func (g *group) awaitBackupProblem(text string) {
	g.t.Helper()
	g.awaitMessage("BackupHealthy", text)
	c := g.resource().condition("BackupHealthy")
	if g.t.Log(c.Message); c.Status != "False" {
		g.t.Errorf("the condition is %+v", c)
	}
}

func TestStuckBackup(t *testing.T) {
	g := newGroup(t)
	bucket := g.bucket()
	errtest.Must(t, g.apply(redis8+", proxies: 1, backup: {schedule: '* * * * *', "+bucket+"-mistyped}"))
	g.awaitReady()
	w := g.startWriter(workload{})
	w.Stop()
	errtest.Must(t, g.connect(g.options("shop")).Set(t.Context(), "large", strings.Repeat(rand.Text(), 1<<19), 0).Err())
	g.awaitBackupProblem(`secret "s3-mistyped" not found`)
	g.awaitMetric("redfleet_backup_failing", "1")

	// Each change replaces the Job, which then has another problem.
	errtest.Must(t, g.apply(backedUp+bucket+"}, jobs: {resources: {requests: {memory: 1Pi}}}"))
	g.awaitBackupProblem("Insufficient memory")
	g.limitPods(4)
	errtest.Must(t, g.apply(backedUp+bucket+"}"))
	g.awaitBackupProblem("exceeded quota: full")
	g.kubectl("delete quota/full")
	errtest.Must(t, g.apply(backedUp+strings.Replace(bucket, "s3://backups", "s3://missing", 1)+"}"))
	g.awaitBackupProblem("failed: redfleet backup: ")

	corrected := time.Now()
	errtest.Must(t, g.apply(backedUp+bucket+"}, jobs: {resources: {limits: {memory: 128Mi}}}"))
	g.awaitMessage("BackupHealthy", "taken and verified")
	recovery := took("recovered", corrected, 30*time.Second)
	g.awaitMetric("redfleet_backup_failing", "0")
	g.awaitMetric("redfleet_backup_proven_age_seconds", `[\d.]+`)
	if g.kubectl("get redisgroup/shop --output=jsonpath={.status.backup.lastSuccess}") == "" {
		t.Error("the status has no last success")
	}
	if active := g.kubectl("get cronjob/shop-backup --output=jsonpath={.status.active}"); active != "" {
		t.Errorf("the schedule is blocked by %s", active)
	}
	w.report("stuck-backup", 0, recovery)
}

// A resource with the same name and key in another namespace restores a point in time, and keeps its backups apart.
func TestPointInTimeRecovery(t *testing.T) {
	g, other := newGroup(t), newGroup(t)
	bucket := g.bucket()
	errtest.Must(t, g.apply(backedUp+bucket+", keep: 9, log: true}"))
	g.awaitReady()
	g.awaitMessage("Progressing", "matches the spec")
	id := regexp.MustCompile(`\d{8}T\d{6}Z-\w{4}`).FindString(g.backUp())
	w := g.startWriter(workload{})
	_, err := g.plugin("shop failover shop --yes")
	errtest.Must(t, err)
	w.awaitWrites()
	w.Stop()
	// A single second is not restorable if the master was slow to answer in it, so leave a choice.
	stopped := time.Now().Truncate(time.Second).Add(time.Second)
	time.Sleep(time.Until(stopped.Add(3 * time.Second)))
	flushed := time.Now()
	errtest.Must(t, g.connect(g.options("shop")).FlushAll(t.Context()).Err())
	at := g.awaitRecoveryPoint(stopped, flushed)

	g.copySecret("shop-key", other)
	g.copySecret("s3", other)
	restore := func(fields string) {
		errtest.Must(t, other.apply(backedUp+bucket+", keep: 1}, init: {restore: {namespace: "+g.namespace+", "+fields+"}}"))
	}
	restore(bucket + "-mistyped")
	other.awaitMessage("Progressing", `secret "s3-mistyped" not found`)
	restore(bucket + ", time: " + at.UTC().Format(time.RFC3339))
	other.awaitReady()
	w.group = other
	w.report("pitr", 0)
	if jobs := other.kubectl("get jobs --output=name"); len(strings.Fields(jobs)) != 1 {
		t.Errorf("the Job that could not start is left: %s", jobs)
	}

	if out := other.backUp(); !strings.Contains(out, "nothing to remove; kept: 1 backup") {
		t.Errorf("the namespaces share their backups:\n%s", out)
	}
	other.deleteData()
	restore(bucket + ", backup: '" + id + "'")
	other.awaitReady()
	if out := other.kubectl("logs --selector=app.kubernetes.io/component=job --container=redis --tail=-1"); !strings.Contains(out, id) {
		t.Errorf("backup %s was not restored:\n%s", id, out)
	}
}

// awaitRecoveryPoint waits until the log has a second in a range, and returns it.
func (g *group) awaitRecoveryPoint(first, last time.Time) (at time.Time) {
	g.t.Helper()
	store := g.kubectl("get redisgroup/shop --output=jsonpath={.status.backup.url}")
	g.await(func() error {
		var list struct {
			Windows []struct{ From, To time.Time }
		}
		out := g.kubectl("exec deployment/shop-backup-log --container=redis -- /redfleet/redfleet backup list shop --from=%s -o json", store)
		errtest.Must(g.t, json.Unmarshal([]byte(out), &list))
		for _, w := range list.Windows {
			for at = first; at.Before(last); at = at.Add(time.Second) {
				if !at.Before(w.From) && !at.After(w.To) {
					return nil
				}
			}
		}
		return fmt.Errorf("the log has %v, and no second from %s to %s", list.Windows, first, last)
	})
	return at
}

// Release 0.3.0 kept the backups directly under the URL.
func TestBackupsOfAnEarlierRelease(t *testing.T) {
	g := newGroup(t)
	bucket := g.bucket()
	url := strings.Split(bucket, "'")[1]
	spec := backedUp + bucket + ", keep: 1}"
	errtest.Must(t, g.apply(spec))
	g.awaitReady()
	w := g.startWriter(workload{})
	w.Stop()
	g.await(func() error { // the operator may revert the patch before it has read it
		g.kubectl(`patch cronjob/shop-backup --type=json --patch=[{"op":"replace","path":"%s","value":%q}]`,
			"/spec/jobTemplate/spec/template/spec/containers/0/command/5", url)
		if now := g.kubectl("get redisgroup/shop --output=jsonpath={.status.backup.url}"); now != url {
			return fmt.Errorf("the backups are in %s", now)
		}
		return nil
	})
	g.backUp()

	spec += ", init: {restore: {" + bucket + "}}"
	g.deleteData()
	errtest.Must(t, g.apply(spec))
	g.awaitReady()
	if out := g.backUp(); !strings.Contains(out, "removed 1 backup") {
		t.Errorf("the predecessor's backup did not expire:\n%s", out)
	}

	g.deleteData()
	g.kubectl("annotate secret/shop-key redfleet.io/backups-") // as if the key came from a file
	errtest.Must(t, g.apply(spec))
	g.awaitReady()
	w.report("restore-earlier-release", 0)
}
