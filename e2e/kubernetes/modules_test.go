//go:build e2e

package kubernetes

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/data/storage/storetest"
	"github.com/redfleet/redfleet/internal/ha/stats"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const (
	withModule = redis8 + ", modules: [counter 100]"
	counters   = 20
)

// redfleet runs a command through the plugin, and fails the test on an error.
func (g *group) redfleet(format string, args ...any) string {
	g.t.Helper()
	out, err := g.plugin("shop "+format, args...)
	errtest.Must(g.t, err)
	return strings.TrimSpace(out)
}

// url returns the URL with its password, without the advice that the command writes to stderr.
func (g *group) url(flags string) string {
	g.t.Helper()
	return regexp.MustCompile(`(?m)^rediss?://\S+$`).FindString(g.redfleet("url --with-password %s", flags))
}

// addCounters writes keys of the module's type through the proxies.
func (g *group) addCounters() {
	g.t.Helper()
	g.awaitService()
	client := g.connect(g.options("shop"))
	for n := range counters {
		errtest.Must(g.t, client.Do(g.t.Context(), "COUNTER.ADD", fmt.Sprint("counter:", n), n).Err())
	}
}

// checkCounters reads the keys of addCounters from a Service. Their values also depend on the module's argument.
func (g *group) checkCounters(service string) {
	g.t.Helper()
	client := g.connect(g.options(service))
	for n := range counters {
		if got, err := client.Do(g.t.Context(), "COUNTER.GET", fmt.Sprint("counter:", n)).Int(); got != 100+n {
			g.t.Fatalf("%s: counter %d is %d: %v", service, n, got, err)
		}
	}
}

// checkClientsAndReport checks that the plugin finds a client behind a proxy, and that a report has no password or key name.
func (g *group) checkClientsAndReport() {
	g.t.Helper()
	options := g.options("shop")
	options.ClientName = "nightly-batch"
	errtest.Must(g.t, g.connect(options).Ping(g.t.Context()).Err())
	if out := g.redfleet("clients shop"); !regexp.MustCompile(`nightly-batch +default +proxy `).MatchString(out) {
		g.t.Errorf("the proxy's client is missing:\n%s", out)
	}
	plugin, err := cluster.Command(g.t.Context(), "../../bin/kubectl-redfleet", "--namespace="+g.namespace, "shop", "report", "-")
	errtest.Must(g.t, err)
	compressed, err := plugin.Output()
	errtest.Must(g.t, err)
	archive, err := gzip.NewReader(bytes.NewReader(compressed))
	errtest.Must(g.t, err)
	files, err := io.ReadAll(archive)
	errtest.Must(g.t, err)
	report := string(files)
	if !strings.Contains(report, "Ready to accept connections") {
		g.t.Errorf("the report lacks the server's log:\n%s", report)
	}
	for _, private := range []string{g.secret("password"), "counter:1", "nightly-batch"} {
		if strings.Contains(report, private) {
			g.t.Errorf("the report contains %q", private)
		}
	}
}

//suite:kubernetes
func TestCommandsAndModules(t *testing.T) {
	g := startGroup(t, withModule+", proxies: 1, config: {maxmemory: 64mb, counter.limit: 7, "+
		"slowlog-log-slower-than: 0, slowlog-max-len: 10000}")
	g.addCounters()
	g.await(func() error { // status omits the figures of an agent that responds late
		var status struct{ Stats []stats.Group }
		out := g.redfleet("status -o json")
		errtest.Must(t, json.Unmarshal([]byte(out), &status))
		if len(status.Stats) != 1 {
			return fmt.Errorf("no figures in %s", out)
		}
		for _, s := range status.Stats[0].Servers {
			if f := s.Figures; f == nil || f.Keys != counters || f.Memory == 0 || f.MaxMemory != 64<<20 {
				return fmt.Errorf("%s has the figures %+v: %s", s.Node, f, s.Problem)
			}
		}
		return nil
	})
	for command, want := range map[string]string{
		"cli -- PING": "PONG", "cli -- CONFIG GET counter.limit": "counter.limit\n7", "top": " of 64",
	} {
		if out := g.redfleet("%s", command); !strings.Contains(out, want) {
			t.Errorf("%s lacks %q:\n%s", command, want, out)
		}
	}
	g.await(func() error { // redfleet's own commands fill the log too
		g.redfleet("cli -- ECHO an-argument")
		if out := g.redfleet("slowlog shop --count 1000"); !strings.Contains(out, "an-argument") {
			return fmt.Errorf("the slow log lacks the command:\n%s", out)
		}
		return nil
	})
	url := g.url("")
	if got := g.kubectl("exec shop-0-0 -- redis-cli --no-auth-warning -u %s COUNTER.GET counter:1", url); got != "101" ||
		!strings.Contains(url, "@"+g.secret("host")+":") {
		t.Errorf("a client of %s read %q", url, got)
	}

	g.checkClientsAndReport()

	master := g.master()
	g.redfleet("failover shop --yes --wait")
	g.checkReplica(master)
	for _, service := range append(g.members(), "shop") {
		g.checkCounters(service)
	}

	// A dry run, because a Job with a role must never start without a mock of the metadata service.
	const either = "set either credentialsSecret or role"
	for spec, want := range map[string]string{
		"backup: {url: 's3://b', role: true}":                                 "<nil>",
		"backup: {url: 's3://b', role: false}":                                either,
		"backup: {url: 's3://b', role: true, credentialsSecret: s3}":          either,
		"init: {restore: {url: 's3://b', role: true, credentialsSecret: s3}}": either,
		"replaceAfter: 30m, site: {}, unixsocket: true":                       `unknown field "spec.replaceAfter"`,
	} {
		manifest := "apiVersion: redfleet.io/v1alpha1\nkind: RedisGroup\nmetadata: {name: dry}\nspec: {" +
			redis8 + ", " + spec + "}"
		err := cluster.Apply(t.Context(), manifest, "--namespace="+g.namespace, "--dry-run=server")
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", spec, err, want)
		}
	}
}

func TestModulesChanged(t *testing.T) {
	const redis7, soak = "image: 'localhost/redis:7'", ", soak: 1s"
	g := startGroup(t, redis7+soak)
	w := g.startWriter(workload{})
	errtest.Must(t, g.apply(redis7+", modules: [counter]"+soak))
	g.awaitMessage("Progressing", "has no executable counter.so")

	// One edit can add a module and the image that has it.
	errtest.Must(t, g.apply(withModule+soak))
	g.awaitSettled(3)
	g.addCounters()

	errtest.Must(t, g.apply(redis8+soak))
	g.awaitMessage("Progressing", "cannot remove the module counter")

	// An image without the module stops at the first member, and can be reverted.
	errtest.Must(t, g.apply(strings.Replace(withModule, redis8, redis7, 1)+soak))
	g.awaitMessage("Progressing", "its image lacks a module")
	errtest.Must(t, g.apply(withModule+soak))
	g.awaitSettled(3)
	w.finish("modules", 0)
	for _, member := range g.members() {
		g.checkCounters(member)
	}
}

// With another module, the operator has an agent find out which of them defines the keys' type.
func TestModuleWithKeysStaysInATLSCluster(t *testing.T) {
	const spec = redis8 + ", topology: cluster, shards: 3, tls: 'on', soak: 1s"
	g := newGroup(t)
	errtest.Must(t, g.apply(spec+", modules: [counter 100, empty]"))
	g.awaitMessage("Progressing", "the group matches the spec")
	g.redfleet("cli -- COUNTER.ADD visits 1")

	errtest.Must(t, g.apply(spec+", modules: [empty]"))
	g.awaitMessage("Progressing", "cannot remove the module counter")
	errtest.Must(t, g.apply(spec+", modules: [counter 100]"))
	g.awaitMessage("Progressing", "the group matches the spec")
	if got := g.redfleet("cli -- COUNTER.GET visits"); !slices.Contains(strings.Split(got, "\n"), "101") { // a note names the shard
		t.Errorf("the counter is %q", got)
	}
	if loaded := g.redfleet("cli -- MODULE LIST"); strings.Contains(loaded, "empty") {
		t.Errorf("the unused module is still loaded:\n%s", loaded)
	}
}

// The Jobs load the module, and reach the records with their own ServiceAccount.
func TestBackupWithRole(t *testing.T) {
	cloud := storetest.NewCloud(storetest.S3(t, t.TempDir()))
	listener, err := cluster.Listen(t.Context())
	errtest.Must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go http.Serve(listener, cloud)
	mock, env := "http://"+listener.Addr().String(), ""
	for _, variable := range storetest.RoleEnv(mock, "") {
		name, value, _ := strings.Cut(variable, "=")
		env += "{name: " + name + ", value: " + strconv.Quote(value) + "},"
	}
	spec := withModule + ", proxies: 1, podTemplate: {spec: {containers: [{name: redis, env: [" + env + "]}]}}"
	bucket := "{url: 's3://backups/redfleet?endpoint=" + mock + "', role: true}"

	g := startGroup(t, spec+", backup: "+bucket)
	g.addCounters()
	g.kubectl("create job now --from=cronjob/shop-backup")
	g.kubectl("wait job/now --for=condition=Complete --timeout=%s", timeout/2)
	accounts := g.kubectl("get pods --output=jsonpath={..spec.serviceAccountName}")
	if want := "shop-redfleet-backup" + strings.Repeat(" shop-redfleet", 4); accounts != want {
		t.Errorf("the pods have the ServiceAccounts %s, want %s", accounts, want)
	}
	g.kubectl("delete job/now")
	g.deleteResource()
	g.kubectl("delete persistentvolumeclaims --all")
	g.kubectl("delete secret/shop-state")
	errtest.Must(t, g.apply(spec+", init: {restore: "+bucket+"}"))
	g.awaitReady()
	g.checkCounters("shop")
}
