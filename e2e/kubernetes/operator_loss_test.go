//go:build e2e

package kubernetes

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// A synchronous group needs the store to continue without a replica, so the standby must take over quickly. It must
// not mistake a slow API server for a lost leader.
func TestOperatorLease(t *testing.T) {
	g := startGroup(t, redis8+", durability: synchronous, proxies: 3")
	awaitStandby(t)
	g.stallAPIServer()
	g.loseOperatorWithReplica()
	g.interruptAPIServer()
}

func awaitStandby(t *testing.T) {
	t.Helper()
	kubectl(t, "--namespace=redfleet wait deployment/redfleet --for=jsonpath={.status.readyReplicas}=2 --timeout=%s", timeout)
}

func leaseField(t *testing.T, name string) string {
	t.Helper()
	return kubectl(t, "--namespace=redfleet get lease/redfleet --output=jsonpath={.spec.%s}", name)
}

func (g *group) stallAPIServer() {
	t := g.t
	w, holder := g.startFreshWriter(workload{}), leaseField(t, "holderIdentity")
	for range 3 {
		errtest.Must(t, cluster.StallAPIServer(5*time.Second))
		w.awaitWrites()
	}
	if now := leaseField(t, "holderIdentity"); now != holder {
		t.Fatalf("the Lease went from %s to %s", holder, now)
	}
	w.finish("api-stalls", time.Second, "takeovers=0")
}

func (g *group) loseOperatorWithReplica() {
	t, node := g.t, g.leadingOperators()
	g.awaitSettled(3)
	if g.nodeOf(g.master()) == node {
		_, err := g.plugin("shop failover shop --yes")
		errtest.Must(t, err)
		g.awaitSettled(3)
	}
	g.clientNode = otherNode(node)
	w, began := g.startFreshWriter(workload{mayFail: true}), time.Now()
	boot := powerOff(t, node)
	w.awaitWrites()
	acquired, err := time.Parse(time.RFC3339, leaseField(t, "acquireTime"))
	errtest.Must(t, err)
	pod, _, _ := strings.Cut(leaseField(t, "holderIdentity"), "_")
	if log := kubectl(t, "--namespace=redfleet logs %s", pod); !strings.Contains(log, "before its Lease expires") {
		t.Error("the standby waited for the Lease to expire")
	}
	boot()
	g.awaitSettled(3)
	w.finish("operator-node-loss", 8*time.Second, fmt.Sprint("takeover_ms=", acquired.Sub(began).Milliseconds()))
}

func (g *group) interruptAPIServer() {
	t, w := g.t, g.startFreshWriter(workload{})
	errtest.Must(t, cluster.StopAPIServer(t.Context()))
	start := undo(t, func() { errtest.Must(t, cluster.StartAPIServer(context.Background())) })
	for began := time.Now(); time.Since(began) < 45*time.Second; {
		w.awaitWrites()
	}
	start()
	awaitStandby(t) // the leader has exited
	g.await(func() error { _, err := g.plugin("shop verify"); return err })
	// The nodes have missed their heartbeats. Until its node controller has caught up, Kubernetes marks their pods as not
	// ready, so the Service refuses the new connection that reads the keys back. The writer must not notice.
	g.await(func() error {
		if taints := kubectl(t, "get nodes --output=jsonpath={.items[*].spec.taints}"); taints != "" {
			return fmt.Errorf("the nodes have the taints %s", taints)
		}
		return nil
	})
	g.awaitSettled(3)
	g.awaitService()
	w.finish("api-outage", time.Second)
}
