//go:build e2e

package kubernetes

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// shell runs scripts in a directory of its own, as a user who has only the role edit in the group's namespace.
type shell struct {
	*group
	dir string
}

func (g *group) newShell() shell {
	g.t.Helper()
	dir, err := os.MkdirTemp(cluster.Dir, "shell-")
	errtest.Must(g.t, err)
	g.t.Cleanup(func() { _ = os.RemoveAll(dir) })
	g.kubectl("create serviceaccount on-call")
	g.kubectl("create rolebinding on-call --clusterrole=edit --serviceaccount=%s:on-call", g.namespace)
	s := shell{g, dir}
	s.run(0, `cp "$ADMIN" config; kubectl config set-context --current --namespace=`+g.namespace+`; cp config admin
		kubectl config set-credentials on-call --token="$(kubectl create token on-call)"
		kubectl config set-context --current --user=on-call`)
	return s
}

// run checks a script's exit code, and that its stdout or stderr has each of want. It returns stdout.
func (s shell) run(code int, script string, want ...string) string {
	s.t.Helper()
	const setup = `PATH=$PWD/../../bin:$PATH; cd "$0"; ADMIN=$KUBECONFIG; KUBECONFIG=$0/config; `
	cmd, err := cluster.Command(s.t.Context(), "timeout", fmt.Sprint(timeout.Seconds()), "bash", "-ec", setup+script, s.dir)
	errtest.Must(s.t, err)
	var out, errOut strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &errOut
	_ = cmd.Run()
	all := errOut.String() + out.String()
	if s.t.Logf("$ %s\n%.2000s", script, all); cmd.ProcessState.ExitCode() != code {
		s.t.Fatalf("the exit code is %d, want %d", cmd.ProcessState.ExitCode(), code)
	}
	for _, text := range want {
		if !strings.Contains(all, text) {
			s.t.Errorf("the output lacks %q", text)
		}
	}
	return out.String()
}

// signal starts a command, and signals its process group as a terminal would, once it has printed text.
func (s shell) signal(code int, signal, command, text string, want ...string) string {
	s.t.Helper()
	return s.run(code, fmt.Sprintf(`rm -f in; mkfifo in; : >out; trap 'cat out' EXIT; set -m
		kubectl redfleet shop %s <>in >out 2>&1 &
		until grep -q %q out; do kill -0 $!; sleep 0.2; done; kill -%s -- -$!; wait $!`, command, text, signal), want...)
}

func TestPlugin(t *testing.T) {
	const (
		private = `config: {maxmemory-policy: allkeys-lfu, proc-title-template: hunter2},
			podTemplate: {spec: {containers: [{name: redis, env: [{name: TOKEN, value: hunter2}]}]}},
			proxyTemplate: {metadata: {annotations: {token: hunter2}}}`
		prompt = "Type the group name"
	)
	g := newGroup(t)
	spec := backedUp + g.bucket() + "}, members: 2, " + strings.ReplaceAll(private, "\n\t\t\t", " ")
	errtest.Must(t, g.apply(spec))
	errtest.Must(t, cluster.Apply(t.Context(), "{apiVersion: redfleet.io/v1alpha1, kind: RedisGroup, metadata: {name: shop-broken}, "+
		"spec: {"+redis8+", podTemplate: {misspelled: hunter2}}}", "--namespace="+g.namespace))
	s := g.newShell()
	g.awaitReady()
	g.kubectl("wait --for=create cronjob/shop-backup")
	client := g.connect(g.options("shop"))
	errtest.Must(t, client.MSet(t.Context(), "cart:1", "a", "cart:2", "b", "order:1", "old").Err())
	s.run(0, "kubectl redfleet shop backup")
	errtest.Must(t, client.Del(t.Context(), "cart:1", "cart:2").Err())
	errtest.Must(t, client.Set(t.Context(), "order:1", "new", 0).Err())
	checkValues := func(want string) {
		t.Helper()
		if got := fmt.Sprint(client.MGet(t.Context(), "cart:1", "cart:2", "order:1").Val()); got != want {
			t.Errorf("the values are %s, want %s", got, want)
		}
	}

	s.signal(1, "INT", "restore", prompt, "stopping Job", "interrupted")
	g.await(func() error {
		return noOutput(g.kubectl("get jobs,pods --selector=app.kubernetes.io/component!=member," +
			"app.kubernetes.io/component!=proxy --output=name"))
	})
	s.run(0, "kubectl redfleet shop restore --match 'cart:*'", "restored 2 keys")
	s.run(2, "echo no | kubectl redfleet shop restore shop", prompt)
	checkValues("[a b new]")

	// This restore waits on a terminal for longer than it takes the next Job to end by itself.
	s.run(0, `mkfifo keys; (set +e; script -qfec 'kubectl redfleet shop restore' screen; echo $? >code) <>keys >/dev/null 2>&1 &
		until grep -qs '`+prompt+`' screen; do kill -0 $!; sleep 0.2; done`)
	killed := s.signal(137, "KILL", "backup list", "starting Job")
	abandoned := "job.batch/" + regexp.MustCompile(`shop-command-\w+`).FindString(killed)

	began := time.Now()
	if out := s.run(0, "kubectl redfleet shop backup analyze --count 5 -o json", "cart:"); !json.Valid([]byte(out)) {
		t.Error("stdout is not JSON")
	}
	analysis := took("analyze", began, 15*time.Second)
	s.run(0, "kubectl redfleet shop slowlog; kubectl redfleet shop slowlog shop")
	s.checkReports()

	g.kubectl(`patch redisgroup/shop --type=merge --patch={"spec":{"backup":{"credentialsSecret":"mistyped"}}}`)
	g.await(func() error {
		if !strings.Contains(g.kubectl("get cronjob/shop-backup --output=jsonpath={.spec}"), "mistyped") {
			return fmt.Errorf("the CronJob has the old Secret")
		}
		return nil
	})
	s.signal(1, "INT", "backup list", `secret "mistyped" not found`, "stopping Job")

	g.kubectl("wait %s --for=condition=Complete --timeout=%s", abandoned, timeout/2)
	s.run(0, `echo shop 1<>keys; until [ -s code ]; do sleep 0.2; done; cat screen; exit $(cat code)`, "restored in")
	checkValues("[a b old]")
	if left := g.kubectl("get jobs --output=name"); left != "" && left != abandoned {
		t.Errorf("these Jobs are left: %s", left)
	}
	if c := g.resource().condition("BackupHealthy"); c.Status != "Unknown" {
		t.Errorf("the operator has taken the plugin's Jobs for scheduled backups: %+v", c)
	}
	t.Logf("kube case=plugin passed=%t %s", !t.Failed(), analysis)
}

func noOutput(out string) error {
	if out != "" {
		return fmt.Errorf("want no output, got %s", out)
	}
	return nil
}

func (s shell) checkReports() {
	s.t.Helper()
	s.run(0, `kubectl redfleet --kubeconfig admin shop report; stat -c mode=%a redfleet-report-*.tar.gz
		mkdir all; tar xzf redfleet-report-*.tar.gz -C all --strip-components=1`, "mode=600")
	s.run(0, "cat all/contents.json", "status.json", "kubernetes/events.log")
	s.run(0, "cat all/kubernetes/redisgroup.json", "TOKEN", "allkeys-lfu", "last-applied-configuration")
	s.run(0, "cat all/kubernetes/events.log", "Pod/shop-0-0", "Pod/shop-proxy-", "Job/shop-command-")
	s.run(0, "cat all/kubernetes/operator/*", "resource="+s.namespace+"/shop")
	s.run(1, "grep -r -e hunter2 -e shop-broken -e "+s.secret("password")+" all")
	s.run(1, "grep -v "+s.namespace+" all/kubernetes/operator/*")

	s.run(0, `kubectl logs shop-0-0 | kubectl redfleet --member shop-0 shop report --log - - | tar tz`,
		"not included: the operator's log", "forbidden", "logs/added-1.log", "kubernetes/redisgroup.json")
	s.run(0, `kubectl redfleet --kubeconfig admin shop-broken report broken.tar.gz; tar xzOf broken.tar.gz`,
		"not included: a member's report", `"misspelled": "[removed]"`)
	for _, member := range s.members() {
		s.run(1, "kubectl exec "+member+`-0 -- sh -c 'for f in /data/* /tmp/*; do echo $f; done' >files || exit 9
			grep -q /data/redfleet files || exit 9; grep report files`)
	}
}
