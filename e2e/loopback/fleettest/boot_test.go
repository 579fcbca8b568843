//go:build integration || long

package fleettest

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/boot"
	"github.com/redfleet/redfleet/internal/fleet"
)

func confFile(f *Fleet, i int) string {
	return filepath.Join(folder(f, i, fleet.KindRedis), "redis.conf")
}

// heldBy checks that the fence held the server under one of the rules.
func heldBy(t *testing.T, err error, rules ...string) {
	t.Helper()
	var held *boot.Held
	if !errors.As(err, &held) || !slices.Contains(rules, held.Rule) || held.Reason == "" {
		t.Fatalf("the fence gave %v, want it to hold the server by the rule %s", err, strings.Join(rules, " or "))
	}
}

// TestBootAfterPowerLoss boots all nodes together without agents or Consul. The old master must
// serve its data immediately, without a failover.
func TestBootAfterPowerLoss(t *testing.T) {
	t.Parallel()
	f, master := dark(t, longDownAfter)
	type result struct {
		node  int
		start boot.Start
		err   error
	}
	results := make(chan result)
	began := time.Now()
	for i := 1; i <= 3; i++ {
		startUnit(t, f, i, sentinelID)
		go func() {
			start, err := fenceOn(t, f, i, 20*time.Second)
			results <- result{i, start, err}
		}()
	}
	for range 3 {
		r := <-results
		t.Logf("n%d after %v: %v", r.node, time.Since(began).Round(time.Millisecond), r.start)
		want, rules := addrOf(f, master), []string{"follow", "as-it-was"} // sentinels may start later
		if r.node == master {
			want, rules = fleet.Addr{}, []string{"young-sentinels"}
		}
		startsAs(t, r.start, r.err, want, rules...)
		startUnit(t, f, r.node, redisID)
	}
	whole(t, f, master, others(master)...)
}
