//go:build e2e

package kubernetes

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestSynchronous checks that a client without WAIT loses no acknowledged write. A write that is in doubt may fail.
func TestSynchronous(t *testing.T) {
	g := startGroup(t, redis8+", durability: synchronous, proxies: 3")
	startWriter := func() *writer {
		g.clientNode = otherNode(g.nodeOf(g.master()))
		return g.startFreshWriter(workload{mayFail: true})
	}

	w, master := startWriter(), g.master()
	id := g.kubectl("get pod/%s-0 --output=jsonpath={.status.containerStatuses[0].containerID}", master)
	errtest.Must(t, cluster.Ctr(t.Context(), g.nodeOf(master), "tasks", "kill", "--signal=SIGKILL", strings.TrimPrefix(id, "containerd://")))
	w.awaitWrites()
	g.awaitSettled(3)
	w.finish("synchronous-master-killed", 3*time.Second)

	w = startWriter()
	node := g.nodeOf(g.master())
	uncordon := cordon(t, node)
	kubectl(t, drainMembers, node, timeout-time.Second)
	w.awaitWrites()
	uncordon()
	g.awaitSettled(3)
	w.finish("synchronous-drain", 500*time.Millisecond)

	node = g.moveMasterToOperator()
	w = startWriter()
	began := time.Now()
	boot := powerOff(t, node)
	g.await(func() error {
		if leaders := g.leadingOperators(); leaders == node || leaders == "" {
			return fmt.Errorf("the leading operators are on %q", leaders)
		}
		return nil
	})
	takeover := time.Since(began)
	w.awaitWrites()
	boot()
	g.awaitSettled(3)
	w.finish("synchronous-power-off-with-operator", takeover+3*time.Second, fmt.Sprint("takeover_ms=", takeover.Milliseconds()))
}

// startFreshWriter empties the group first, because an earlier writer's keys would hide a loss.
func (g *group) startFreshWriter(load workload) *writer {
	g.t.Helper()
	if load.options = g.options("shop"); load.mayFail {
		load.options.ReadTimeout = 2 * time.Second // its proxy may lose power too
	}
	client := g.connect(g.options("shop"))
	g.await(func() error { return client.FlushAll(g.t.Context()).Err() })
	return g.startWriter(load)
}

// leadingOperators returns the nodes of the operators that are labelled as the leader.
func (g *group) leadingOperators() string {
	g.t.Helper()
	return kubectl(g.t, "--namespace=redfleet get pods --selector=redfleet.io/leading=true --output=jsonpath={.items[*].spec.nodeName}")
}

// moveMasterToOperator moves the master to the node of the leading operator, and returns that node.
func (g *group) moveMasterToOperator() (node string) {
	g.t.Helper()
	var target string
	g.await(func() error {
		node = g.leadingOperators()
		for _, target = range g.members() {
			if g.nodeOf(target) == node {
				return nil
			}
		}
		return fmt.Errorf("the leading operators are on %q", node)
	})
	_, err := g.plugin("shop failover shop --to %s --yes", target)
	errtest.Must(g.t, err)
	g.awaitSettled(3)
	return node
}
