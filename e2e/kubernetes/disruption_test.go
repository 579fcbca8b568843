//go:build e2e

package kubernetes

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"
)

// downAfter is the default of spec.downAfter.
const downAfter = 5 * time.Second

func TestMasterPodDeleted(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{})
	master := g.master()
	g.kubectl("delete pod/%s-0", master)
	g.awaitSettled(3)
	g.checkReplica(master)
	w.finishSwitchover("master-deleted")
}

// Without the operator there is no coordinator. The old master stays away until its successor has taken writes.
func TestMasterPodDeletedWithoutOperator(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{mayFail: true})
	master := g.master()
	stopOperator(t)
	uncordon := cordon(t, g.nodeOf(master))
	g.kubectl("delete pod/%s-0", master)
	w.awaitWrites()
	uncordon()
	g.awaitPods(3)
	g.checkReplica(master)
	w.finish("master-deleted-no-operator", downAfter+5*time.Second)
}

func TestDrain(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{mayFail: true}) // the eviction of a proxy closes its connections
	node := g.nodeOf(g.master())
	uncordon := undo(t, func() { kubectl(t, "uncordon %s", node) })
	began := time.Now()
	kubectl(t, "drain %s --delete-emptydir-data --timeout=%s", node, patience-time.Second)
	drained := took("drain", began, 30*time.Second)
	w.awaitWrites() // the member cannot start elsewhere, because its volume is local
	uncordon()
	g.awaitSettled(3)
	w.finishSwitchover("drain", drained)
}

func TestSecondDrainWaits(t *testing.T) {
	g := startGroup(t, redis8)
	first, second := g.nodeOf("shop-0"), g.nodeOf("shop-1")
	w := g.startWriter(workload{mayFail: true})
	uncordonFirst, uncordonSecond := cordon(t, first), cordon(t, second)
	const drain = "drain %s --delete-emptydir-data --pod-selector=app.kubernetes.io/component=member --timeout=%s"
	kubectl(t, drain, first, patience-time.Second)
	if _, err := tryKubectl(drain, second, 8*time.Second); !strings.Contains(fmt.Sprint(err), "disruption budget") {
		t.Errorf("want the second drain to wait for the disruption budget, got %v", err)
	}
	uncordonFirst()
	kubectl(t, drain, second, patience-time.Second)
	uncordonSecond()
	g.awaitSettled(3)
	w.finish("second-drain", time.Second)
}

func TestAllPodsDeleted(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{mayFail: true})
	g.kubectl("delete pods --all")
	g.awaitSettled(3)
	g.master()
	w.finish("all-deleted", 10*time.Second)
}

func TestAllPodsDeletedWithoutOperator(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{mayFail: true})
	start := stopOperator(t)
	g.kubectl("delete pods --all")
	g.awaitPods(3)
	g.master()
	w.finish("all-deleted-no-operator", 10*time.Second)
	start()
	g.awaitSettled(3)
}

func TestMasterNodePoweredOff(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{mayFail: true, replicated: true})
	master := g.master()
	boot := powerOff(t, g.nodeOf(master))
	w.awaitWrites()
	boot()
	g.awaitSettled(3)
	g.checkReplica(master)
	w.finish("power-off", downAfter+5*time.Second)
}

// The store is unavailable, and DNS and the Services' endpoints cannot change.
func TestFailoverWithoutAPIServer(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{mayFail: true, replicated: true})
	master := g.master()
	node := g.nodeOf(master)
	check(t, cluster.StopAPIServer(t.Context()))
	start := undo(t, func() { check(t, cluster.StartAPIServer(context.Background())) })
	w.awaitWrites()
	boot := powerOff(t, node)
	w.awaitWrites()
	start()
	boot()
	g.awaitSettled(3)
	g.checkReplica(master)
	w.finish("no-api-server", downAfter+5*time.Second)
}

// checkReplica checks that a former master has returned as a replica.
func (g *group) checkReplica(member string) {
	g.t.Helper()
	if g.master() == member {
		g.t.Errorf("%s is the master again", member)
	}
}
