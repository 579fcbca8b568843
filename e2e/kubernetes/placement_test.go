//go:build e2e

package kubernetes

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/kube"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// createNetworkVolumes creates volumes that every node can mount, and returns their storage class.
func (g *group) createNetworkVolumes(count int) (class string) {
	const volume = `{apiVersion: v1, kind: PersistentVolume, metadata: {name: %s}, spec: {storageClassName: %s,
  capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], hostPath: {path: %s}}}`
	var volumes []string
	for i := range count {
		name := fmt.Sprint(g.namespace, "-", i)
		dir := filepath.Join(cluster.Dir, name)
		errtest.Must(g.t, os.Mkdir(dir, 0o700))
		errtest.Must(g.t, os.Chown(dir, 999, 999))
		volumes = append(volumes, fmt.Sprintf(volume, name, g.namespace, dir))
	}
	errtest.Must(g.t, cluster.Apply(g.t.Context(), "---\n"+strings.Join(volumes, "\n---\n")))
	return g.namespace
}

func (g *group) copiesOf(shard int) []string {
	return strings.Fields(g.kubectl("get pdb/shop-shard-%d --output=jsonpath={.spec.selector.matchExpressions[0].values[*]}", shard))
}

// watchAvailable returns a function that fails the test if the condition Available has been anything but true.
func (g *group) watchAvailable() (check func()) {
	ctx, cancel := context.WithCancel(g.t.Context())
	const available = `{.status.conditions[?(@.type=="Available")]}{"\n"}`
	watch, err := cluster.Command(ctx, "kubectl", "--namespace="+g.namespace, "get", "redisgroup/shop", "--watch",
		"--output=jsonpath="+available)
	errtest.Must(g.t, err)
	var seen bytes.Buffer
	watch.Stdout, watch.SysProcAttr = &seen, &syscall.SysProcAttr{Setpgid: true}
	watch.Cancel = func() error { return syscall.Kill(-watch.Process.Pid, syscall.SIGKILL) } // kubectl is a child of nsenter
	errtest.Must(g.t, watch.Start())
	return undo(g.t, func() {
		cancel()
		_ = watch.Wait() // it was killed
		for line := range strings.Lines(seen.String()) {
			if !strings.Contains(line, `"status":"True"`) {
				g.t.Errorf("the condition became %s", line)
			}
		}
		if seen.Len() == 0 {
			g.t.Error("the watch has printed nothing")
		}
	})
}

func TestShardPlacement(t *testing.T) {
	g := newGroup(t)
	errtest.Must(t, g.apply(redis8+", topology: cluster, storage: {storageClassName: "+g.createNetworkVolumes(6)+"}"))
	g.awaitShards(3)
	w := g.startWriter(workload{mayFail: true, sharded: true}) // the eviction of a proxy closes its connections
	checkAvailable := g.watchAvailable()
	for _, node := range kube.Nodes() {
		uncordon := cordon(t, node)
		kubectl(t, "drain %s --delete-emptydir-data --timeout=%s", node, timeout-time.Second)
		g.awaitSettled(6)
		for shard := 1; shard <= 3; shard++ {
			if copies := g.copiesOf(shard); g.nodeOf(copies[0]) == g.nodeOf(copies[1]) {
				t.Errorf("after the drain of %s, %v are on one node", node, copies)
			}
		}
		g.awaitCondition("Spread", "False", "add or uncordon a node")
		uncordon()
	}
	checkAvailable()

	g.awaitCondition("Spread", "False", "kubectl delete")
	advice := g.resource().condition("Spread").Message
	g.deleteAdvisedPod(advice)
	g.awaitShards(3)
	g.awaitCondition("Spread", "True", "")
	w.finish("shard-placement", 0, "drains=3", fmt.Sprintf("message=%q", advice))
}

// The Service keeps serving the other shards while both copies of one are down.
func TestLostShard(t *testing.T) {
	g := newGroup(t)
	errtest.Must(t, g.apply(redis8+", topology: cluster, config: {cluster-require-full-coverage: 'no'}"))
	g.awaitShards(3)
	w := g.startWriter(workload{sharded: true})
	w.Stop()
	var thaws []func()
	for _, member := range g.copiesOf(1) {
		thaws = append(thaws, g.freeze(member))
	}
	g.awaitCondition("Available", "False", "shard 1")
	const otherShard = "a" // slot 15495
	options, served := g.options("shop"), 0
	// The kubelet needs 4 s to find a proxy unready.
	for began := time.Now(); time.Since(began) < 3*downAfter; served++ {
		client := g.connect(options)
		errtest.Must(t, client.Incr(t.Context(), otherShard).Err())
		_ = client.Close()
		time.Sleep(200 * time.Millisecond)
	}
	for _, thaw := range thaws {
		thaw()
	}
	g.awaitSettled(6)
	w.report("lost-shard", 0, fmt.Sprint("connections_served=", served))
}
