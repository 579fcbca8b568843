//go:build e2e

package kubernetes

import (
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const noPersistence = `, config: {appendonly: "no", save: ""}`

// The policy Delete makes each StatefulSet the owner of its claim.
func TestStorageClassCorrected(t *testing.T) {
	const (
		spec      = redis8 + ", proxies: 1, deletionPolicy: Delete, storage: "
		claims    = "get pvc --output=jsonpath={..storageClassName},{..requests.storage}"
		templates = "get statefulsets --output=jsonpath={..storageClassName},{..whenDeleted}"
		objects   = "get pods,pvc --output=jsonpath={.items[*].metadata.uid}{..deletionTimestamp}"
	)
	g := newGroup(t)
	errtest.Must(t, g.apply(spec+"{storageClassName: locl}"))
	g.awaitOutput("locl locl locl,1Gi 1Gi 1Gi", claims)
	errtest.Must(t, g.apply(spec+"{storageClassName: local, size: 2Gi}"))
	g.awaitOutput("local local local,2Gi 2Gi 2Gi", claims)
	g.awaitSettled(3)

	w, before := g.startWriter(workload{}), g.kubectl(objects)
	errtest.Must(t, g.apply(spec+"{storageClassName: other}"))
	g.awaitOutput("other other other,Delete Delete Delete", templates)
	g.awaitOutput("shop-0 shop-1 shop-2 shop-0 shop-1 shop-2",
		"get pods,pvc %s --output=jsonpath={..ownerReferences[*].name}", memberPods)

	g.awaitSettled(3)
	g.awaitMessage("Progressing", "spec.storage.storageClassName applies only to new claims")
	g.awaitMessage("Progressing", "cannot shrink")
	if after := g.kubectl(objects); after != before {
		t.Fatalf("the pods and claims changed from %s to %s", before, after)
	}

	g.kubectl("delete pvc/data-shop-2-0 pod/shop-2-0 --wait=false")
	g.awaitOutput("local local other,2Gi 2Gi 1Gi", claims)
	g.awaitMessage("Progressing", `"other" not found`)
	errtest.Must(t, g.apply(spec+"{size: 2Gi}")) // the default class
	g.awaitSettled(3)
	w.finish("storage-class", 0)
}

func TestCacheWithoutVolumes(t *testing.T) {
	const spec = redis8 + ", proxies: 1, soak: 1s, storage: {ephemeral: true}" + noPersistence
	g := startGroup(t, spec)
	g.awaitOutput("", "get pvc --output=name")
	w := g.startWriter(workload{})
	errtest.Must(t, g.apply(spec+", resources: {requests: {cpu: 1m}}"))
	g.awaitSettled(3)
	w.Stop()
	g.awaitReplication()

	master := g.master()
	replicas := slices.DeleteFunc(g.members(), func(member string) bool { return member == master })
	g.delete("pod/%s-0 pod/%s-0 --grace-period=1", master, replicas[0])
	g.awaitSettled(3)
	g.awaitService()
	w.report("cache", 0)

	g.delete("pods %s --grace-period=1", memberPods)
	g.awaitSettled(3)
	g.startWriter(workload{}).finish("cache-all-lost", 0)
}

func TestClusterWithoutVolumes(t *testing.T) {
	g := newGroup(t)
	errtest.Must(t, g.apply(redis8+", proxies: 1, topology: cluster, storage: {ephemeral: true}"+noPersistence))
	g.awaitSettled(6)
	g.startWriter(workload{sharded: true}).Stop()
	shard := strings.Fields(g.kubectl("get pdb/shop-shard-1 --output=jsonpath={..matchExpressions[0].values[*]}"))
	for _, pods := range []string{shard[0] + "-0 " + shard[1] + "-0", memberPods} {
		g.delete("pods %s --grace-period=1", pods)
		g.awaitSettled(6)
	}
	g.startWriter(workload{sharded: true}).finish("cache-cluster", 0)
}
