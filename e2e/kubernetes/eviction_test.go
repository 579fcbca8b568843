//go:build e2e

package kubernetes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// evict requests the eviction of a member's pod. dryRun is the inside of a JSON array.
func (g *group) evict(member, dryRun string) error {
	g.t.Helper()
	file := filepath.Join(cluster.Dir, "eviction.json")
	errtest.Must(g.t, os.WriteFile(file, fmt.Appendf(nil, `{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "%s-0"},
		"deleteOptions": {"dryRun": [%s]}}`, member, dryRun), 0o600))
	_, err := tryKubectl("create --raw=/api/v1/namespaces/%s/pods/%s-0/eviction --filename=%s", g.namespace, member, file)
	return err
}

// limitPods creates the quota full. It is enforced only once its controller has written the status.
func (g *group) limitPods(pods int) {
	g.t.Helper()
	g.kubectl("create quota full --hard=pods=%d", pods)
	g.awaitOutput(fmt.Sprint(pods), "get quota/full --output=jsonpath={.status.hard.pods}")
}

// A second eviction must wait while the first pod is replaced, also while a quota refuses its successor.
func TestEvictionRace(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{})
	const state = `get pod/shop-0-0 --ignore-not-found --output=jsonpath={.metadata.uid},{.status.conditions[?(@.type=="Ready")].status}`
	refused := 0
	for round := range 3 {
		if round == 0 {
			g.limitPods(0)
		}
		old, _, _ := strings.Cut(g.kubectl(state), ",")
		g.await(func() error { return g.evict("shop-0", "") })
		for began, blocked := time.Now(), round == 0; ; refused++ {
			err := g.evict("shop-1", `"All"`)
			if now := g.kubectl(state); !strings.HasPrefix(now, old) && strings.HasSuffix(now, ",True") {
				break
			}
			if !strings.Contains(fmt.Sprint(err), "disruption budget") || time.Since(began) > timeout {
				t.Fatalf("round %d: want the budget to refuse a second eviction until shop-0 is ready, got %v", round, err)
			}
			if blocked && strings.Contains(g.resource().condition("Progressing").Message, "exceeded quota: full") {
				g.kubectl("delete quota/full")
				blocked = false
			}
		}
		g.awaitSettled(3)
	}
	w.finish("eviction-race", time.Second, fmt.Sprint("refused=", refused))
}

// Each round drains a node with the master, a proxy and the leading operator.
func TestOperatorDrain(t *testing.T) {
	const rounds = 10
	// Without requests, the pods that replace the evicted ones take the CPU from the switchover.
	g := startGroup(t, redis8+", proxies: 3, resources: {requests: {cpu: 500m}}, proxyResources: {requests: {cpu: 250m}}")
	w := g.startWriter(workload{mayFail: true}) // the eviction of a proxy closes its connections
	leader := func() string {
		return kubectl(t, "--namespace=redfleet get pods --selector=redfleet.io/leading=true --output=jsonpath={.items[*].spec.nodeName}")
	}
	const proxyNodes = "get pods --selector=app.kubernetes.io/component=proxy --output=jsonpath={.items[*].spec.nodeName}"
	for range rounds {
		var node string
		g.await(func() error {
			if node = leader(); len(strings.Fields(node)) != 1 {
				return fmt.Errorf("the leading operators are on %q", node)
			}
			if !strings.Contains(g.kubectl(proxyNodes), node) {
				g.kubectl("rollout restart deployment/shop-proxy")
				g.kubectl("rollout status deployment/shop-proxy")
				return fmt.Errorf("no proxy is on %s", node)
			}
			member := g.kubectl(`get pods %s --field-selector=spec.nodeName=%s --output=jsonpath={.items[0].spec.subdomain}`, memberPods, node)
			_, err := g.plugin("shop failover shop --to %s --yes", member)
			return err
		})
		uncordon := undo(t, func() { kubectl(t, "uncordon %s", node) })
		kubectl(t, "drain %s --delete-emptydir-data --timeout=%s", node, timeout-time.Second)
		uncordon()
		g.awaitSettled(3)
	}
	w.finish("operator-drain", time.Second, fmt.Sprint("rounds=", rounds))
}

func TestCordonMovesTheMaster(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{})
	master := g.master()
	cordon(t, g.nodeOf(master))
	g.await(func() error {
		if g.master() == master {
			return fmt.Errorf("%s is still the master", master)
		}
		return nil
	})
	w.finishSwitchover("cordon")
}
