//go:build e2e

package kubernetes

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/kube"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const redis8 = "image: 'localhost/redis:8'"

func TestAppliedResourceBecomesReady(t *testing.T) {
	specs := map[string]string{"redis": redis8, "valkey": "engine: valkey, image: 'localhost/valkey:9'"}
	for engine, spec := range specs {
		t.Run(engine, func(t *testing.T) {
			g := newGroup(t)
			began := time.Now()
			errtest.Must(t, g.applyUnchanged(spec))
			g.kubectl("wait redisgroup/shop --for=condition=Ready --timeout=%s", timeout-time.Second)
			ready := took("ready", began, 15*time.Second)
			w := g.startWriter(workload{})
			g.awaitSettled(3)
			w.finish("ready-"+engine, 0, ready)
			if checks, err := g.plugin("shop verify"); !strings.Contains(checks, "in-sync") {
				t.Errorf("a resource without a durability is not synchronous: %v\n%s", err, checks)
			}

			var nodes []string
			for _, member := range g.members() {
				nodes = append(nodes, g.nodeOf(member))
			}
			if slices.Sort(nodes); !slices.Equal(nodes, kube.Nodes()) {
				t.Errorf("the members are on the nodes %v", nodes)
			}
			uri, err := url.Parse(g.secret("uri"))
			errtest.Must(t, err)
			password, _ := uri.User.Password()
			if password != g.secret("password") || uri.Host != g.secret("host")+":"+g.secret("port") {
				t.Errorf("the URI %s differs from the Secret's other values", uri.Redacted())
			}
			// The Secret's host has to resolve in a pod.
			reply := g.kubectl("exec shop-0-0 -- redis-cli -h %s -p %s --no-auth-warning -a %s GET %s",
				uri.Hostname(), uri.Port(), g.secret("password"), key(0))
			if reply != key(0) {
				t.Errorf("a client in a pod read %q", reply)
			}
			anonymous := g.options("shop")
			anonymous.Password = ""
			err = g.connect(anonymous).Get(t.Context(), key(0)).Err()
			if !strings.Contains(fmt.Sprint(err), "NOAUTH") {
				t.Errorf("a client without the password got %v", err)
			}
		})
	}
}

func TestInvalidResourceChangesNothing(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{})
	const podIDs = "get pods --output=jsonpath={.items[*].metadata.uid}"
	pods, generation := g.kubectl(podIDs), g.resource().Metadata.Generation
	for field, value := range map[string]string{
		"members": "2", "proxies": "0", "shards": "3", "topology": "cluster", "engine": "valkey", "downAfter": "soon",
		"init": "{import: {from: 'redis://old'}}", "replicaCount": "3",
	} {
		if err := g.apply(redis8 + ", " + field + ": " + value); !strings.Contains(fmt.Sprint(err), field) {
			t.Errorf("%s: %s: want an error that names the field, got %v", field, value, err)
		}
	}
	if now := g.resource().Metadata.Generation; now != generation {
		t.Errorf("the generation changed from %d to %d", generation, now)
	}

	// Only the engine can reject a directive, so the API server accepts this. The new image must not be rolled out.
	errtest.Must(t, g.apply("image: 'localhost/redis:7', config: {maxmemory-policy: sometimes}"))
	g.awaitMessage("Progressing", "maxmemory-policy")
	if images := g.kubectl("get statefulsets --output=jsonpath={..image}"); strings.Contains(images, "redis:7") {
		t.Errorf("a rejected resource changed the images to %s", images)
	}
	errtest.Must(t, g.apply(redis8))
	g.awaitSettled(3)
	if now := g.kubectl(podIDs); now != pods {
		t.Errorf("the pods changed from %s to %s", pods, now)
	}
	w.finish("invalid", 0)
}

// spotahome/redis-operator#401
//
//suite:kubernetes
func TestImageChanged(t *testing.T) {
	g := startGroup(t, "image: 'localhost/redis:7', soak: 2s")
	w := g.startWriter(workload{})
	master := g.master()
	errtest.Must(t, g.apply(redis8+", soak: 2s"))
	g.awaitSettled(3)
	w.finishSwitchover("image")
	for _, member := range g.members() {
		info, err := g.connect(g.options(member)).Info(t.Context(), "server").Result()
		if version := infoField(info, "redis_version"); !strings.HasPrefix(version, "8.") {
			t.Errorf("%s runs version %q: %v", member, version, err)
		}
	}
	// An older replica cannot load the data of a newer master.
	order := g.kubectl("get pods %s --sort-by=.metadata.creationTimestamp --output=name", memberPods)
	if !strings.HasSuffix(order, master+"-0") {
		t.Errorf("the master %s was not replaced last:\n%s", master, order)
	}
}

// The first member has already written its files with the newer engine.
func TestImageReverted(t *testing.T) {
	const redis7 = "image: 'localhost/redis:7'"
	g := startGroup(t, redis7)
	w := g.startWriter(workload{})
	errtest.Must(t, g.apply(redis8+", soak: 1h"))
	var canary string
	g.await(func() error {
		for _, member := range g.members() {
			client := g.connect(g.options(member))
			info := client.Info(t.Context()).Val()
			if strings.HasPrefix(infoField(info, "redis_version"), "8.") && infoField(info, "master_link_status") == "up" {
				canary = member
				return client.BgRewriteAOF(t.Context()).Err()
			}
		}
		return errors.New("no member runs the new image")
	})
	w.awaitWrites()
	errtest.Must(t, g.apply(redis7+", soak: 1s"))
	g.awaitSettled(3)
	w.finish("image-reverted", time.Second)
	if files := g.kubectl("exec %s-0 -- ls /data/redfleet/redis-shop-6379", canary); strings.Count(files, "appendonlydir") != 2 {
		t.Errorf("want the newer files to be kept, got:\n%s", files)
	}
}

func TestResourcesChanged(t *testing.T) {
	g := startGroup(t, redis8+", soak: 2s")
	w := g.startWriter(workload{})
	errtest.Must(t, g.apply(redis8+", soak: 2s, resources: {limits: {memory: 512Mi}}"))
	g.awaitSettled(3)
	w.finishSwitchover("resources")
	limits := g.kubectl("get pods %s --output=jsonpath={..spec.containers[0].resources.limits.memory}", memberPods)
	if limits != "512Mi 512Mi 512Mi" {
		t.Errorf("the memory limits are %q", limits)
	}
}

// A member that is added again finds the volume that it left.
func TestMembersChanged(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{})
	var took []time.Duration
	for step, members := range []int{4, 3, 5} {
		began := time.Now()
		errtest.Must(t, g.apply(fmt.Sprintf("%s, members: %d, storage: {size: %[2]dGi}", redis8, members)))
		g.awaitSettled(members)
		took = append(took, time.Since(began))
		if step == 0 { // a master must be able to leave
			_, err := g.plugin("shop failover shop --to shop-3 --yes --wait")
			errtest.Must(t, err)
		}
	}
	w.finish("members", time.Second, fmt.Sprintf("removal_s=%.0f removal_goal_s=20", took[1].Seconds()))
	if sizes := g.kubectl("get pvc --output=jsonpath={..spec.resources.requests.storage}"); sizes != "5Gi 5Gi 5Gi 5Gi 5Gi" {
		t.Errorf("the claims have the sizes %s", sizes)
	}
}

// bitnami/charts#24547
func TestChartUpgraded(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{mayFail: true}) // the proxies are replaced
	const memberIDs, next = "get pods " + memberPods + " --output=jsonpath={.items[*].metadata.uid}", "localhost/redfleet:next"
	password, members := g.secret("password"), g.kubectl(memberIDs)
	for _, node := range kube.Nodes() {
		errtest.Must(t, cluster.Ctr(t.Context(), node, "images", "tag", "--force", image, next))
	}
	t.Cleanup(func() { errtest.Must(t, installChart(image)) })
	errtest.Must(t, installChart(next))
	g.await(func() error {
		if images := g.kubectl("get pods --selector=app.kubernetes.io/component=proxy --output=jsonpath={..spec.containers[0].image}"); images != next+" "+next {
			return fmt.Errorf("the proxies run %s", images)
		}
		return nil
	})
	g.awaitSettled(3)
	w.finish("chart-upgraded", time.Second)
	if g.secret("password") != password || g.kubectl(memberIDs) != members || len(w.servers) != 1 {
		t.Error("the upgrade changed the password, a member's pod or the master")
	}
}

// bitnami/charts#24547
func TestPasswordSecretChanged(t *testing.T) {
	const before, after = "first-password-0123456789abcdef", "second-password-0123456789abcdef"
	g := newGroup(t)
	setPassword := func(password string) {
		manifest := "apiVersion: v1\nkind: Secret\nmetadata: {name: own}\nstringData: {password: " + password + "}"
		errtest.Must(t, cluster.Apply(t.Context(), manifest, "--namespace="+g.namespace))
	}
	setPassword(before)
	errtest.Must(t, g.apply(redis8+", passwordSecret: {name: own, key: password}"))
	g.awaitSettled(3)
	if got := g.secret("password"); got != before {
		t.Fatalf("the Secret for applications has the password %q", got)
	}
	w := g.startWriter(workload{})
	options := g.options("shop")
	login := func(password string) {
		t.Helper()
		fresh := *options
		fresh.Password = password
		if err := g.connect(&fresh).Get(t.Context(), key(0)).Err(); err != nil {
			t.Fatalf("logging in with %s: %v", password, err)
		}
	}

	// The old password must work throughout the grace period, and the new one as soon as applications can read it.
	setPassword(after)
	g.await(func() error {
		published := g.secret("password")
		login(published)
		login(before)
		if published != after {
			return fmt.Errorf("the Secret for applications still has the password %q", published)
		}
		return nil
	})
	w.finish("password", 0)
	if len(w.servers) != 1 {
		t.Errorf("the master changed %d times", len(w.servers)-1)
	}
}
