//go:build e2e

package kubernetes

import (
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestBackupGuide runs every example of the guide. It changes only the S3 endpoint, the namespace and the times.
func TestBackupGuide(t *testing.T) {
	g, other := newGroup(t), newGroup(t)
	create := func(g *group, name, fields string) {
		t.Helper()
		spec := strings.ReplaceAll("\n"+redis8+"\nproxies: 1\n"+fields, "\n", "\n  ")
		manifest := "apiVersion: redfleet.io/v1alpha1\nkind: RedisGroup\nmetadata: {name: " + name + "}\nspec:" + spec
		errtest.Must(t, cluster.Apply(t.Context(), manifest, "--namespace="+g.namespace))
	}
	create(g, "shop", "members: 2")
	endpoint := regexp.MustCompile(`\?endpoint=[^']+`).FindString(g.bucket())
	text, err := os.ReadFile("../../docs/guides/kubernetes-backups.md")
	errtest.Must(t, err)
	page := strings.ReplaceAll(string(text), "/prod", "/"+g.namespace)
	page = regexp.MustCompile(`s3://[\w/-]+`).ReplaceAllString(page, "${0}"+endpoint)
	unused := regexp.MustCompile("(?s)```\\w+\n(.*?)```|`((?:kubectl|redfleet) .*?)`").FindAllStringSubmatch(page, -1)
	example := func(with string) string {
		t.Helper()
		for i, e := range unused {
			if strings.Contains(e[0], with) {
				unused = slices.Delete(unused, i, i+1)
				return e[1] + e[2]
			}
		}
		t.Fatalf("the guide has no example with %q", with)
		return ""
	}
	home, err := os.MkdirTemp(cluster.Dir, "home-")
	errtest.Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(home) })
	run := func(g *group, script string) string {
		t.Helper()
		setup := `PATH=$HOME:$PWD/../../bin:$PATH; cd; umask 022; cp "$KUBECONFIG" config; KUBECONFIG=$HOME/config
			kubectl config set-context --current --namespace=` + g.namespace + ` >/dev/null; `
		cmd, err := cluster.Command(t.Context(), "env", "HOME="+home, "bash", "-eo", "pipefail", "-c", setup+script)
		errtest.Must(t, err)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return string(out)
	}
	g.awaitReady()
	run(g, `mkdir .aws; kubectl get secret s3 -o jsonpath={.data.credentials} | base64 -d >.aws/credentials
		kubectl delete secret s3; cp "$OLDPWD/../../bin/image/`+runtime.GOARCH+`/redfleet" .`)

	run(g, example("generic s3"))
	create(g, "shop", "members: 2\n"+example("schedule:")+example("jobs:"))
	g.awaitCondition("Progressing", "False", "with 2 sentinels")
	times := regexp.MustCompile(`\d{4}-[\d-]+T[\d:]+Z`)
	got, want := run(g, example("create job")), strings.TrimSpace(example("lastSuccess"))
	if !strings.HasSuffix(times.ReplaceAllString(got, ""), times.ReplaceAllString(want, "")) {
		t.Errorf("got %s, want %s", got, want)
	}
	id := regexp.MustCompile(`\d{8}T\d{6}Z-\w{4}`).FindString(run(g, strings.Replace(example("logs job/NAME"), "NAME", "first", 1)))
	list := example("backup list")
	if out := run(g, list); id == "" || !strings.Contains(out, id) {
		t.Errorf("backup %s is not listed:\n%s", id, out)
	}
	run(g, example("annotate"))

	client := g.connect(g.options("shop"))
	errtest.Must(t, client.Set(t.Context(), "order", "paid", 0).Err())
	written := time.Now().Truncate(time.Second).Add(time.Second)
	at := g.awaitRecoveryPoint(written, written.Add(timeout))
	errtest.Must(t, client.FlushAll(t.Context()).Err())
	restore := "members: 1\n" + times.ReplaceAllString(example("restore:"), at.UTC().Format(time.RFC3339))
	create(g, "shop-restored", restore)
	g.copySecret("s3", other)
	run(other, example("generic shop-key"))
	create(other, "shop-restored", restore+"    namespace: "+g.namespace)
	for _, g := range []*group{g, other} {
		g.kubectl("wait redisgroup/shop-restored --for=condition=Ready --timeout=%s", timeout)
		if got := g.kubectl("exec shop-restored-0-0 -- /redfleet/redfleet cli shop-restored -- GET order"); got != "paid" {
			t.Errorf("the restored value is %q", got)
		}
	}
	run(g, times.ReplaceAllString(example("--match"), at.UTC().Format(time.RFC3339)))
	if got := client.Get(t.Context(), "order").Val(); got != "paid" {
		t.Errorf("the value that was restored by its pattern is %q", got)
	}
	g.backUp()
	if out := run(g, example("backup analyze")); !strings.Contains(out, "order") {
		t.Errorf("the analysis lacks the key:\n%s", out)
	}
	for _, e := range unused {
		t.Errorf("this example was not run: %s", e[0])
	}
}
