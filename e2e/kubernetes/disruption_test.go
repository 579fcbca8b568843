//go:build e2e

package kubernetes

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// downAfter is the default of spec.downAfter.
const downAfter = 5 * time.Second

func TestMasterPodDeleted(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{})
	master := g.master()
	g.delete("pod/%s-0", master)
	g.awaitSettled(3)
	g.checkReplica(master)
	w.finishSwitchover("master-deleted")
}

// OT-CONTAINER-KIT/redis-operator#1158. Without the operator there is no coordinator.
// The old master stays away until its successor has taken writes.
func TestMasterPodDeletedWithoutOperator(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{mayFail: true})
	master := g.master()
	stopOperator(t)
	uncordon := cordon(t, g.nodeOf(master))
	g.delete("pod/%s-0", master)
	w.awaitWrites()
	uncordon()
	g.awaitPods(3)
	g.checkReplica(master)
	w.finish("master-deleted-no-operator", downAfter+5*time.Second)
}

//suite:kubernetes
func TestDrain(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{mayFail: true}) // the eviction of a proxy closes its connections
	node := g.nodeOf(g.master())
	uncordon := undo(t, func() { kubectl(t, "uncordon %s", node) })
	began := time.Now()
	kubectl(t, "drain %s --delete-emptydir-data --timeout=%s", node, timeout-time.Second)
	drained := took("drain", began, 30*time.Second)
	w.awaitWrites() // the member cannot start elsewhere, because its volume is local
	uncordon()
	g.awaitSettled(3)
	w.finishSwitchover("drain", drained)
}

const drainMembers = "drain %s --delete-emptydir-data --pod-selector=app.kubernetes.io/component=member --timeout=%s"

// OT-CONTAINER-KIT/redis-operator#1677
func TestSecondDrainWaits(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{})
	g.drainBoth("shop-0", "shop-1")
	g.awaitSettled(3)
	w.finish("second-drain", time.Second)
}

// drainBoth drains the nodes of two copies of the same data. The second drain must wait until the first copy is back.
func (g *group) drainBoth(first, second string) {
	t := g.t
	t.Helper()
	first, second = g.nodeOf(first), g.nodeOf(second)
	uncordonFirst, uncordonSecond := cordon(t, first), cordon(t, second)
	kubectl(t, drainMembers, first, timeout-time.Second)
	if _, err := tryKubectl(drainMembers, second, 8*time.Second); !strings.Contains(fmt.Sprint(err), "disruption budget") {
		t.Errorf("want the second drain to wait for the disruption budget, got %v", err)
	}
	uncordonFirst()
	kubectl(t, drainMembers, second, timeout-time.Second)
	uncordonSecond()
}

// OT-CONTAINER-KIT/redis-operator#1677: the only server does not block a drain.
func TestOnlyMemberDrained(t *testing.T) {
	g := newGroup(t)
	errtest.Must(t, g.apply(redis8+", members: 1"))
	g.awaitSettled(1)
	w := g.startWriter(workload{mayFail: true})
	node := g.nodeOf("shop-0")
	uncordon, began := cordon(t, node), time.Now()
	kubectl(t, drainMembers, node, timeout-time.Second)
	drained := took("drain", began, 30*time.Second)
	uncordon()
	g.awaitSettled(1)
	w.finish("only-member-drained", 0, drained)
}

func TestAllPodsDeleted(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{mayFail: true})
	g.delete("pods --all")
	g.awaitSettled(3)
	g.master()
	w.finish("all-deleted", 10*time.Second)
}

func TestAllPodsDeletedWithoutOperator(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{mayFail: true})
	start := stopOperator(t)
	g.delete("pods --all")
	g.awaitPods(3)
	g.master()
	w.finish("all-deleted-no-operator", 10*time.Second)
	start()
	g.awaitSettled(3)
}

// The master stops after its replicas, so only it has the last writes.
func TestMasterPodReturnsLast(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{mayFail: true})
	g.deletePodsAndDelay(g.nodeOf(g.master()))
	g.awaitSettled(3)
	w.finish("master-returns-last", 0)
}

// deletePodsAndDelay deletes all pods, and keeps the members of one node away for longer than a failover takes.
func (g *group) deletePodsAndDelay(node string) {
	g.t.Helper()
	kubectl(g.t, "taint node %s away:NoSchedule", node) // their volumes are local, and a cordon would move the masters
	untaint := undo(g.t, func() { kubectl(g.t, "taint node %s away-", node) })
	g.kubectl("delete pods --all --wait=false")
	time.Sleep(3 * downAfter)
	untaint()
}

// bitnami/charts#9689: the failover does not need DNS.
func TestMasterNodePoweredOff(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{mayFail: true, replicated: true})
	master := g.master()
	errtest.Must(t, cluster.DropDNS(t.Context(), true))
	restoreDNS := undo(t, func() { errtest.Must(t, cluster.DropDNS(context.Background(), false)) })
	boot := powerOff(t, g.nodeOf(master))
	w.awaitWrites()
	for _, member := range slices.DeleteFunc(g.members(), func(m string) bool { return m == master }) {
		if log := g.kubectl("logs %s-0", member); strings.Contains(log, "+tilt") || !strings.Contains(log, "+switch-master") {
			t.Errorf("want a failover without TILT on %s:\n%s", member, log)
		}
	}
	restoreDNS()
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
	errtest.Must(t, cluster.StopAPIServer(t.Context()))
	start := undo(t, func() { errtest.Must(t, cluster.StartAPIServer(context.Background())) })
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
