//go:build sim

package sim

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestIsolation checks which faults pause the master on n1. The run itself checks that a pause is in time and lasts.
func TestIsolation(t *testing.T) {
	const (
		fast        = "seed 1 plain=false persist=true evidence=true\n"
		cache       = "seed 1 plain=false persist=false evidence=true\n"
		lostAfter   = fast + "lost after=600000000ns\n"
		synchronous = fast + "synchronous servers=3\nproxies first=apart\nsaves take=100ms\nfaults until=30s\n"
		partition   = "at 10s: cut target=n1 other=n2 for=14s\nat 10s: cut target=n1 other=n3 for=14s"
		alone       = "at 10s: power-off target=n2 for=18s\nat 10s: power-off target=n3 for=18s"
	)
	for name, c := range map[string]struct {
		group, faults string
		paused        bool
	}{
		"partition":              {fast, partition, true},
		"partition, no Consul":   {fast, "at 9s: consul-out-for-all for=15s\n" + partition, true},
		"partition, a new agent": {fast, partition + "\nat 14s: kill-agent target=n1", true},
		"partition, synchronous": {synchronous, "at 10s: isolate target=n1 for=14s", true},
		"partition, a cache":     {cache, partition, false},
		"partition, and all others restart": {fast, partition +
			"\nat 19s: power-off target=n2 for=1s\nat 19s: power-off target=n3 for=1s", true},
		"alone":                   {fast, alone, true},
		"alone, lost_after":       {lostAfter, alone, true},
		"short partition":         {fast, "at 10s: isolate target=n1 for=1s", false},
		"one node is cut off":     {fast, "at 10s: cut target=n1 other=n2 for=12s", false},
		"one node, synchronous":   {synchronous, "at 9s: consul-out-for-all for=9s\nat 10s: power-off target=n2 for=8s", false},
		"the master's node fails": {fast, "at 10s: power-off target=n1 for=14s", false},
		"blocked replicas":        {synchronous, "at 10s: freeze-redis target=n2 for=5s\nat 10s: freeze-redis target=n3 for=5s", false},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := ParseSchedule(c.group + "at 50ms: apply target=main\n" + c.faults)
			errtest.Must(t, err)
			r := run(t, s, true)
			paused, checked := strings.Contains(strings.Join(r.Trace, "\n"), "pausing writes"), r.Coverage.Rules[cutOffMasterPaused] > 0
			if paused != c.paused || checked != c.paused || len(r.Violations) > 0 {
				t.Errorf("paused: %t, checked: %t, violations: %q", paused, checked, r.Violations)
			}
		})
	}
}
