//go:build e2e

package kubernetes

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// A full group refuses a lower limit and accepts a higher one. Its maxmemory follows, even after its records were lost.
func TestFullMemory(t *testing.T) {
	const spec = redis8 + ", soak: 1s, resources: {limits: {memory: %s}}"
	g := startGroup(t, fmt.Sprintf(spec, "256Mi"))
	w := g.startWriter(workload{})
	w.Stop()
	checkMaxmemory := func(when string, mib int) {
		t.Helper()
		if got, err := w.client.ConfigGet(t.Context(), "maxmemory").Result(); got["maxmemory"] != fmt.Sprint(mib<<20) {
			t.Fatalf("%s: got %v, %v; want %d MiB", when, got, err, mib)
		}
	}

	start := stopOperator(t)
	g.kubectl("delete secret/shop-state")
	start()
	g.awaitMessage("Ready", "redfleet recover")
	g.await(func() error { // until every agent has reported
		_, err := g.plugin("shop recover --spec-out /tmp/%s.toml --yes", rand.Text())
		return err
	})
	g.awaitSettled(3)
	checkMaxmemory("after recover", 153)

	keys := fillMemory(t, w.client)
	g.awaitMessage("Ready", "OOM")
	errtest.Must(t, g.apply(fmt.Sprintf(spec, "160Mi")))
	g.awaitMessage("Progressing", "cannot be evicted")
	checkMaxmemory("after a refused limit", 153)

	began := time.Now()
	errtest.Must(t, g.apply(fmt.Sprintf(spec, "1Gi")))
	g.awaitSettled(3)
	checkMaxmemory("after a higher limit", 614)
	errtest.Must(t, w.client.Set(t.Context(), "more", "fits", 0).Err())
	if n, err := w.client.Exists(t.Context(), keys...).Result(); int(n) != len(keys) {
		t.Errorf("%d of %d large keys are left: %v", n, len(keys), err)
	}
	w.report("full-memory", 0, took("repair", began, 2*time.Minute))
}

// fillMemory writes until the master is well above maxmemory, and returns the keys.
func fillMemory(t *testing.T, client *goredis.Client) (keys []string) {
	t.Helper()
	for n := range 100 {
		name := fmt.Sprint("large:", n)
		err := client.SetRange(t.Context(), name, 8<<20-100, "x").Err()
		if strings.HasPrefix(fmt.Sprint(err), "OOM") {
			return keys
		}
		errtest.Must(t, err)
		keys = append(keys, name)
	}
	t.Fatal("the memory is never full")
	return nil
}
