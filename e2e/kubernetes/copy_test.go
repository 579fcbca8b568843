//go:build e2e

package kubernetes

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/kube"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// The first copy also has the source's workloads, which start before its resource exists.
func TestCopy(t *testing.T) {
	source := startGroup(t, redis8)
	w := source.startWriter(workload{})
	w.Stop()
	source.awaitReplication()
	earlier := source.earlierPods()
	g := source.copy("secrets,serviceaccounts,services,statefulsets,deployments,poddisruptionbudgets")
	g.await(func() error {
		restarts := g.kubectl("get pods --output=jsonpath={..containerStatuses[*].lastState.terminated.message}")
		if strings.Count(restarts, "copied or restored") != 5 {
			return fmt.Errorf("want five pods that refuse to start, got %q", restarts)
		}
		return nil
	})
	g.checkCopy(source, earlier, w, "copy", 3)

	second := source.copy("secrets")
	manifest := source.export("redisgroups")
	source.deleteResource()
	began := time.Now()
	errtest.Must(t, cluster.Apply(t.Context(), manifest, "--namespace="+second.namespace))
	second.awaitReady()
	w.group = second
	w.report("copy-without-source", 0, took("serving", began, 30*time.Second))
}

func TestCopyOfACluster(t *testing.T) {
	source := newGroup(t)
	source.setShards(3)
	w := source.startWriter(workload{sharded: true})
	w.Stop()
	earlier := source.earlierPods()
	source.copy("secrets").checkCopy(source, earlier, w, "copy-cluster", 6)
}

// copy copies the volumes and some objects to a new namespace.
func (g *group) copy(kinds string) *group {
	g.t.Helper()
	to := newGroup(g.t)
	errtest.Must(g.t, cluster.Apply(g.t.Context(), g.export("persistentvolumeclaims,"+kinds), "--namespace="+to.namespace))
	return to
}

// export returns objects without what a backup tool leaves out. A claim gets a clone of its volume.
func (g *group) export(kinds string) string {
	g.t.Helper()
	var list struct {
		APIVersion string           `json:"apiVersion"`
		Kind       string           `json:"kind"`
		Items      []map[string]any `json:"items"`
	}
	errtest.Must(g.t, json.Unmarshal([]byte(g.kubectl("get %s --output=json", kinds)), &list))
	for _, item := range list.Items {
		was := item["metadata"].(map[string]any)
		metadata := map[string]any{"name": was["name"], "labels": was["labels"], "annotations": was["annotations"]}
		spec, _ := item["spec"].(map[string]any)
		if item["metadata"] = metadata; item["kind"] == "PersistentVolumeClaim" {
			clone, err := cluster.CloneVolume(g.t.Context(), spec["volumeName"].(string))
			errtest.Must(g.t, err)
			spec["volumeName"], metadata["annotations"] = clone, nil
		}
		delete(item, "status")
		delete(spec, "clusterIP")
		delete(spec, "clusterIPs")
	}
	text, err := json.Marshal(list)
	errtest.Must(g.t, err)
	return string(text)
}

// checkCopy creates the copy's resource, and checks that it serves its own data without ever connecting to the source.
// earlier has the pods that predate the copy.
func (g *group) checkCopy(source *group, earlier []string, w *writer, name string, members int) {
	t := g.t
	t.Helper()
	services := strings.Fields(source.kubectl("get services --output=jsonpath={.items[*].spec.clusterIP}"))
	began := time.Now()
	errtest.Must(t, cluster.Apply(t.Context(), source.export("redisgroups"), "--namespace="+g.namespace))
	g.await(func() error {
		if own := checkConnections(t, earlier, services); own == 0 {
			t.Fatal("the nodes do not list even the source's own connections")
		}
		if r := g.resource(); r.condition("Available").Status != "True" {
			return fmt.Errorf("the resource is %+v", r)
		}
		return nil
	})
	client := g.connect(g.options("shop"))
	g.await(func() error { return client.Set(t.Context(), "copy", 1, 0).Err() })
	serving := took("serving", began, 30*time.Second)
	checkConnections(t, earlier, services)
	for own := range strings.FieldsSeq(g.kubectl("get pods --output=jsonpath={.items[*].status.podIP}")) {
		if slices.Contains(earlier, own) {
			t.Errorf("the connections of the pod at %s cannot be told from those of an earlier pod", own)
		}
	}
	g.awaitSettled(members)
	if n, err := source.connect(source.options("shop")).Exists(t.Context(), "copy").Result(); n != 0 || err != nil {
		t.Errorf("the source has %d keys of the copy: %v", n, err)
	}
	w.group = g
	w.report(name, 0, serving)
}

var connectionOfAPod = regexp.MustCompile(`(?m)^ipv4 .*? src=(\S+) dst=(\S+)`)

// earlierPods returns the addresses of all pods, and of those that have connected to one of the group's Services. These
// can be deleted pods of the previous test, whose Services had the same addresses.
func (g *group) earlierPods() (addresses []string) {
	g.t.Helper()
	addresses = strings.Fields(kubectl(g.t, "get pods --all-namespaces --output=jsonpath={.items[*].status.podIP}"))
	services := strings.Fields(g.kubectl("get services --output=jsonpath={.items[*].spec.clusterIP}"))
	for _, node := range kube.Nodes() {
		table, err := cluster.Connections(node)
		errtest.Must(g.t, err)
		for _, c := range connectionOfAPod.FindAllStringSubmatch(table, -1) {
			if slices.Contains(services, c[2]) {
				addresses = append(addresses, c[1])
			}
		}
	}
	return addresses
}

// checkConnections fails if a pod that is not allowed has connected to one of the Services. It counts the allowed connections.
func checkConnections(t *testing.T, allowed, services []string) (count int) {
	t.Helper()
	for _, node := range kube.Nodes() {
		table, err := cluster.Connections(node)
		errtest.Must(t, err)
		for _, c := range connectionOfAPod.FindAllStringSubmatch(table, -1) {
			switch from, to := c[1], c[2]; {
			case !strings.HasPrefix(from, "203.0.113.") || !slices.Contains(services, to):
			case slices.Contains(allowed, from):
				count++
			default:
				t.Fatalf("the pod at %s has connected to the source's Service at %s", from, to)
			}
		}
	}
	return count
}
