//go:build e2e

package kubernetes

import (
	"fmt"
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// Without persistence, only the operator's snapshot keeps the data.
func TestHibernate(t *testing.T) {
	const spec = backedUp + "url: 's3://unused/shop', credentialsSecret: unused}" + noPersistence
	g := startGroup(t, spec)
	w, master := g.startWriter(workload{mayFail: true}), g.master()
	const finalizers = `patch pod/%s-0 --type=merge --patch={"metadata":{"finalizers":[%s]}}`
	g.kubectl(finalizers, master, `"redfleet.io/test"`)
	release := undo(t, func() { g.kubectl(finalizers, master, "") })
	errtest.Must(t, g.apply(spec+", hibernate: true"))
	g.awaitMessage("Progressing", "pod "+master+"-0 to stop")
	w.Stop()
	start := stopOperator(t)
	g.awaitOutput(master, "get statefulsets --output=jsonpath={.items[?(@.spec.replicas==0)].metadata.name}")
	release()
	start()
	g.awaitHibernated()

	const owners = "get pvc --output=jsonpath={..ownerReferences[*].name}"
	errtest.Must(t, g.apply(spec+", hibernate: true, deletionPolicy: Delete"))
	g.awaitOutput("shop-0 shop-1 shop-2", owners)
	const edited = spec + ", resources: {requests: {cpu: 1m}}, users: [{name: app, commands: [+get]}]"
	errtest.Must(t, g.apply(edited+", hibernate: true"))
	g.awaitHibernated()
	g.awaitOutput("", owners)
	errtest.Must(t, g.apply(edited))
	g.awaitSettled(3)
	g.awaitService()
	g.awaitOutput("1m 1m 1m", "get pods "+memberPods+" --output=jsonpath={..spec.containers[0].resources.requests.cpu}")
	g.kubectl("get cronjob/shop-backup pdb/shop")
	if users, err := g.connect(g.options(master)).ACLUsers(t.Context()).Result(); !slices.Contains(users, "app") {
		t.Errorf("the users are %v: %v", users, err)
	}
	w.report("hibernate", 0)
}

func TestHibernateCluster(t *testing.T) {
	hibernateAndWake(t, "hibernate-cluster", "topology: cluster"+noPersistence, 6)
}

func TestHibernateSynchronous(t *testing.T) {
	hibernateAndWake(t, "hibernate-synchronous", "durability: synchronous, tls: both", 3)
}

func hibernateAndWake(t *testing.T, name, fields string, members int) {
	t.Helper()
	g, spec := newGroup(t), redis8+", proxies: 1, deletionPolicy: Delete, "+fields
	errtest.Must(t, g.apply(spec))
	g.awaitSettled(members)
	w := g.startWriter(workload{mayFail: true, sharded: true})
	errtest.Must(t, g.apply(spec+", hibernate: true"))
	g.awaitHibernated()
	errtest.Must(t, g.apply(spec))
	g.awaitSettled(members)
	w.finish(name, 0)
}

func (g *group) awaitHibernated() {
	g.t.Helper()
	g.awaitMessage("Available", "is hibernated")
	if left := g.kubectl("get pods,cronjobs,pdb --output=name"); left != "" {
		g.t.Errorf("a hibernated group has %s", left)
	}
	g.kubectl("wait redisgroup/shop --for=condition=Progressing=false --timeout=%s", timeout)
}

// Kubernetes deletes a claim only once its pod has stopped.
func TestDeletedClaims(t *testing.T) {
	const spec = redis8 + ", proxies: 1, soak: 1s"
	const podIDs = "get pods --output=jsonpath={.items[*].metadata.uid}{..deletionTimestamp}"
	g := startGroup(t, spec)
	w, pods := g.startWriter(workload{}), g.kubectl(podIDs)
	g.kubectl("delete persistentvolumeclaims --all --wait=false")
	g.awaitCondition("ResourcesSufficient", "False", "data-shop-0-0")
	errtest.Must(t, g.apply(spec+", hibernate: true"))
	g.awaitCondition("Stalled", "True", "not hibernating")
	errtest.Must(t, g.apply(spec+", resources: {requests: {cpu: 1m}}"))
	g.awaitCondition("Stalled", "True", "not replacing")
	if now := g.kubectl(podIDs); now != pods {
		t.Fatalf("the pods changed from %s to %s", pods, now)
	}

	advice := g.resource().condition("Stalled").Message
	g.deleteAdvisedPod(advice)
	g.awaitSettled(3) // the rollout replaces the other claims
	g.awaitOutput("", "get persistentvolumeclaims --output=jsonpath={..deletionTimestamp}")
	w.finish("deleted-claims", 0, fmt.Sprintf("message=%q", advice))
}

func TestHibernateWithADeadNode(t *testing.T) {
	const spec = redis8 + ", proxies: 3"
	g := startGroup(t, spec)
	w := g.startWriter(workload{mayFail: true, replicated: true})
	member := g.master()
	boot := powerOff(t, g.nodeOf(member))
	errtest.Must(t, g.apply(spec+", hibernate: true"))
	g.awaitMessage("Progressing", "pod "+member+"-0 to be reachable")
	w.awaitWrites()
	w.Stop()
	boot()
	g.awaitHibernated()
	errtest.Must(t, g.apply(spec))
	g.awaitSettled(3)
	g.awaitService()
	w.report("hibernate-dead-node", 0)
}
