//go:build e2e

package kubernetes

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// release installs or upgrades a chart with the resource and its password, and waits as a pipeline would.
func (g *group) release(spec, password string, wait time.Duration) error {
	const template = `apiVersion: v1
kind: Secret
metadata: {name: own}
stringData: {password: %s-0123456789abcdef}
---
apiVersion: redfleet.io/v1alpha1
kind: RedisGroup
metadata: {name: shop}
spec: {proxies: 1, passwordSecret: {name: own}, %s}
`
	chart := g.t.TempDir()
	errtest.Must(g.t, os.Mkdir(chart+"/templates", 0o700))
	errtest.Must(g.t, os.WriteFile(chart+"/Chart.yaml", []byte("apiVersion: v2\nname: shop\nversion: 1.0.0\n"), 0o600))
	errtest.Must(g.t, os.WriteFile(chart+"/templates/shop.yaml", fmt.Appendf(nil, template, password, spec), 0o600))
	_, err := cluster.Helm(g.t.Context(), "upgrade", "--install", "shop", chart, "--namespace="+g.namespace, "--wait",
		"--timeout="+wait.String())
	return err
}

func TestGitOps(t *testing.T) {
	const (
		running = "image: 'localhost/redis:7', resources: {limits: {memory: 256Mi}}"
		edited  = redis8 + ", resources: {limits: {memory: 200Mi}}"
	)
	g := newGroup(t)
	fails := func(spec string) {
		t.Helper()
		if err := g.release(spec, "first", 8*time.Second); !strings.Contains(fmt.Sprint(err), "RedisGroup/") {
			t.Errorf("helm --wait with %s returned %v", spec, err)
		}
	}
	succeeds := func(spec, password, condition string) {
		t.Helper()
		errtest.Must(t, g.release(spec, password, timeout/2))
		if r := g.resource(); !strings.Contains(r.condition("Available").Message, condition) {
			t.Errorf("helm --wait with %s returned while the resource was %+v", spec, r)
		}
	}
	fails("image: 'localhost/redis:absent'")
	succeeds(running, "first", "serve clients")
	w := g.startWriter(workload{})

	fails(running + ", config: {maxmemory-polcy: allkeys-lru}")
	if table := g.kubectl("get redisgroups"); !strings.Contains(table, "Invalid") {
		t.Errorf("the refused edit is not shown:\n%s", table)
	}
	succeeds(running, "second", "serve clients")
	g.await(func() error {
		if !strings.HasPrefix(g.secret("password"), "second") {
			return fmt.Errorf("the rotation has not reached its grace period: %+v", g.resource())
		}
		return nil
	})
	succeeds(running+", config: {timeout: 301}", "third", "serve clients") // it waits for the grace period of the second
	w.Stop()

	succeeds(running+", hibernate: true", "second", "is hibernated")
	began := time.Now()
	succeeds(edited, "second", "serve clients")
	woken := took("wake", began, 30*time.Second)
	g.awaitService()
	w.report("gitops", 0, woken)
}
