//go:build sim

package sim

import (
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestUnattendedEvents plays all six events on one cluster, which ends on three nodes.
func TestUnattendedEvents(t *testing.T) {
	s, err := ParseSchedule(`
		seed 1 plain=false persist=true evidence=true
		cluster nodes=6
		three zones
		proxies first=n1
		replace after=40s
		promote after=10s
		faults until=1h
		at 1s: partition target=master other=1 for=0s
		at 2s: zone-after-crash target=master other=2 for=0s
		at 3s: lost-shard target=master other=1 for=0s
		at 4s: stale-cold-start target=master other=3 for=20s
		at 5s: cold-start target=master other=1 for=0s
		at 6s: two-deaths target=master other=2 for=0s`)
	errtest.Must(t, err)
	if r := run(t, s, false); len(r.Violations) > 0 || r.Coverage.Rules[healedAlone] == 0 {
		t.Errorf("violations: %q\n%s", r.Violations, r.Coverage)
	}
}
