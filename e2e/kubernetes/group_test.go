//go:build e2e

package kubernetes

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const memberPods = "--selector=app.kubernetes.io/component=member"

// group is the RedisGroup shop, in a namespace of its own.
type group struct {
	t         *testing.T
	namespace string
	// clientNode is the node from which the test connects.
	clientNode string
	clients    []*goredis.Client
}

// resource holds the fields of a RedisGroup that the tests read.
type resource struct {
	Metadata struct{ Generation int }
	Status   struct {
		Master, Health string
		Members        int
		Conditions     []condition
	}
}

type condition struct {
	Type, Status, Message string
	ObservedGeneration    int
}

// condition returns a condition of the current generation, or the zero value.
func (r resource) condition(name string) condition {
	for _, c := range r.Status.Conditions {
		if c.Type == name && c.ObservedGeneration == r.Metadata.Generation {
			return c
		}
	}
	return condition{}
}

// newGroup creates only the namespace, which enforces the restricted Pod Security Standard.
func newGroup(t *testing.T) *group {
	t.Helper()
	g := &group{t: t, namespace: "test-" + strings.ToLower(rand.Text()[:6]), clientNode: "n1"}
	kubectl(t, "create namespace %s", g.namespace)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(describe(g.namespace), describe("redfleet"))
		}
		g.kubectl("delete redisgroups --all")
		kubectl(t, "delete namespace %s --wait=false", g.namespace)
	})
	kubectl(t, "label namespace %s pod-security.kubernetes.io/enforce=restricted", g.namespace)
	return g
}

// startGroup creates a Sentinel group with three members, and waits until it is healthy. The test connects from a node
// other than the master's.
func startGroup(t *testing.T, spec string) *group {
	t.Helper()
	g := newGroup(t)
	errtest.Must(t, g.apply(spec))
	g.awaitSettled(3)
	g.clientNode = otherNode(g.nodeOf(g.master()))
	return g
}

// apply applies the resource. spec is the inside of a YAML flow mapping. Most tests are about Sentinel's behaviour, so the
// group is fast unless spec names a level.
func (g *group) apply(spec string) error {
	if !strings.Contains(spec, "durability:") {
		spec = "durability: fast, " + spec
	}
	return g.applyUnchanged(spec)
}

// applyUnchanged is like apply, but leaves the choice of the level to the operator.
func (g *group) applyUnchanged(spec string) error {
	manifest := "apiVersion: redfleet.io/v1alpha1\nkind: RedisGroup\nmetadata: {name: shop}\nspec: {" + spec + "}"
	return cluster.Apply(g.t.Context(), manifest, "--namespace="+g.namespace)
}

func (g *group) kubectl(format string, args ...any) string {
	g.t.Helper()
	return kubectl(g.t, "--namespace=%s %s", g.namespace, fmt.Sprintf(format, args...))
}

// delete deletes objects that a controller may create again, and waits until the old ones are gone. kubectl's own wait
// can mistake the new object for the old one, and then never ends (kubernetes#135562).
func (g *group) delete(format string, args ...any) {
	g.t.Helper()
	names := g.kubectl("delete %s --wait=false --output=name", fmt.Sprintf(format, args...))
	g.awaitOutput("", "get %s --ignore-not-found --output=jsonpath={..metadata.deletionTimestamp}", names)
}

// deleteAdvisedPod deletes the pod that a condition's message says to delete.
func (g *group) deleteAdvisedPod(advice string) {
	g.t.Helper()
	g.delete("%s", strings.TrimPrefix(regexp.MustCompile(`delete -n \S+ pod/\S+-0`).FindString(advice), "delete "))
}

// plugin runs kubectl-redfleet, which .ci/test/kubernetes builds.
func (g *group) plugin(format string, args ...any) (string, error) {
	line := fmt.Sprintf("../../bin/kubectl-redfleet --namespace=%s %s", g.namespace, fmt.Sprintf(format, args...))
	cmd, err := cluster.Command(g.t.Context(), strings.Fields(line)...)
	errtest.Must(g.t, err)
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", line, err, out)
	}
	return string(out), err
}

func (g *group) resource() (r resource) {
	g.t.Helper()
	errtest.Must(g.t, json.Unmarshal([]byte(g.kubectl("get redisgroup/shop --output=json")), &r))
	return r
}

// secret returns a value of the Secret for applications.
func (g *group) secret(key string) string {
	g.t.Helper()
	value, err := base64.StdEncoding.DecodeString(g.kubectl("get secret/shop --output=jsonpath={.data.%s}", key))
	errtest.Must(g.t, err)
	return string(value)
}

func (g *group) nodeOf(member string) string {
	g.t.Helper()
	return g.kubectl("get pod/%s-0 --output=jsonpath={.spec.nodeName}", member)
}

// members returns the members that have a pod.
func (g *group) members() (names []string) {
	g.t.Helper()
	pods := g.kubectl("get pods %s --output=jsonpath={.items[*].metadata.name}", memberPods)
	for pod := range strings.FieldsSeq(pods) {
		names = append(names, strings.TrimSuffix(pod, "-0"))
	}
	return names
}

// options returns the options of a client of a Service. The client hides no failure by retrying.
func (g *group) options(service string) *goredis.Options {
	g.t.Helper()
	return g.optionsOfEach(service)[0]
}

// optionsOfEach is options for several Services. It runs kubectl once, because that takes CPU from the cluster.
func (g *group) optionsOfEach(services ...string) (all []*goredis.Options) {
	g.t.Helper()
	if len(services) == 0 {
		return nil
	}
	const fields = `{.items[*].spec.clusterIP}{"\t"}{.items[0].data.password}`
	values := strings.Fields(g.kubectl("get secret/shop service/%s --output=jsonpath=%s", strings.Join(services, " service/"), fields))
	if len(values) != len(services)+1 {
		g.t.Fatalf("want the addresses of %v and a password, got %d values", services, len(values))
	}
	password, err := base64.StdEncoding.DecodeString(values[len(services)])
	errtest.Must(g.t, err)
	for _, host := range values[:len(services)] {
		all = append(all, &goredis.Options{
			Addr: net.JoinHostPort(host, "6379"), Dialer: cluster.Dialer(g.clientNode), Password: string(password),
			DialTimeout: time.Second, ReadTimeout: 20 * time.Second, MaxRetries: -1, DialerRetries: 1,
			PoolSize: 10000, // after this many dial errors, go-redis dials only once a second
		})
	}
	return all
}

func (g *group) connect(options *goredis.Options) *goredis.Client {
	client := goredis.NewClient(options)
	g.clients = append(g.clients, client)
	g.t.Cleanup(func() { _ = client.Close() })
	return client
}

// disconnect closes the clients that connect has returned.
func (g *group) disconnect() {
	for _, client := range g.clients {
		_ = client.Close()
	}
}

// masters asks every server for its role. It fails unless each replica is in sync.
func (g *group) masters() (masters []string, err error) {
	members := g.members()
	for i, options := range g.optionsOfEach(members...) {
		member := members[i]
		options.ReadTimeout = 3 * time.Second
		client := goredis.NewClient(options)
		info, err := client.Info(g.t.Context(), "replication").Result()
		_ = client.Close()
		switch {
		case err != nil:
			return nil, fmt.Errorf("%s: %w", member, err)
		case infoField(info, "role") == "master":
			masters = append(masters, member)
		case infoField(info, "master_link_status") != "up":
			return nil, fmt.Errorf("%s is not in sync:\n%s", member, info)
		}
	}
	return masters, nil
}

// master waits until a Sentinel group has exactly one master, with all replicas in sync.
func (g *group) master() (name string) {
	g.t.Helper()
	g.await(func() error {
		masters, err := g.masters()
		if err == nil && len(masters) != 1 {
			return fmt.Errorf("the masters are %v", masters)
		}
		name = strings.Join(masters, "")
		return err
	})
	return name
}

// awaitPods waits until the group has this many members, and all its pods are ready.
func (g *group) awaitPods(members int) {
	g.t.Helper()
	g.await(func() error { return g.podsReady(members) })
}

func (g *group) podsReady(members int) error {
	const fields = `{.metadata.name}{.metadata.deletionTimestamp}={.status.conditions[?(@.type=="Ready")].status},`
	pods, err := cluster.Kubectl(g.t.Context(), "--namespace="+g.namespace, "get", "pods",
		"--output=jsonpath={range .items[*]}"+fields+"{end}")
	allReady := strings.Count(pods, "=True,") == strings.Count(pods, ",")
	if err == nil && (!allReady || strings.Count(pods, "-0=True,") != members) {
		return fmt.Errorf("want %d ready members; the readiness of the pods is %s", members, pods)
	}
	return err
}

// awaitSettled waits until the resource reports that the group is ready and matches its spec, and the pods and servers
// confirm that.
func (g *group) awaitSettled(members int) {
	g.t.Helper()
	g.await(func() error {
		r := g.resource()
		if r.condition("Ready").Status != "True" || r.condition("Progressing").Status != "False" ||
			r.Status.Health != "serving" || r.Status.Members != members {
			return fmt.Errorf("the resource is %+v", r)
		}
		if err := g.podsReady(members); err != nil {
			return err
		}
		masters, err := g.masters()
		reported := strings.FieldsFunc(r.Status.Master, func(c rune) bool { return c == ',' || c == ' ' })
		if slices.Sort(reported); err == nil && !slices.Equal(masters, reported) {
			return fmt.Errorf("the masters are %v, but the resource reports %v", masters, reported)
		}
		return err
	})
}

// awaitMessage waits until a condition's message contains text.
func (g *group) awaitMessage(condition, text string) {
	g.t.Helper()
	g.await(func() error {
		if r := g.resource(); !strings.Contains(r.condition(condition).Message, text) {
			return fmt.Errorf("the condition %s lacks %q: %+v", condition, text, r)
		}
		return nil
	})
}

// awaitService waits until a command passes through the Service, whose endpoints lag behind the proxies' readiness.
func (g *group) awaitService() {
	g.t.Helper()
	client := g.connect(g.options("shop"))
	g.await(func() error { return client.Exists(g.t.Context(), key(0)).Err() })
}

// await polls slowly, because each kubectl takes CPU from the cluster.
func (g *group) await(try func() error) {
	g.t.Helper()
	waittest.NoError(g.t, timeout, func() error {
		err := try()
		if err != nil {
			time.Sleep(500 * time.Millisecond)
		}
		return err
	})
}

func infoField(info, name string) string {
	_, rest, _ := strings.Cut(info, "\n"+name+":")
	value, _, _ := strings.Cut(rest, "\r")
	return value
}
