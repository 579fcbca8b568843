//go:build e2e

package kubernetes

import (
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
