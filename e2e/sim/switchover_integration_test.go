//go:build integration

package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/switchover"
)

// TestSwitchoverOutage limits the time from the write pause until it has ended and every sentinel names
// the new master. From then on a client can write, whichever sentinel it queries. A sentinel promotes
// within three ticks of 100 ms, and would need another second to detect that on its own.
func TestSwitchoverOutage(t *testing.T) {
	const limit = 500 * time.Millisecond
	for seed := 1; seed <= 5; seed++ {
		s, err := ParseSchedule(fmt.Sprintf(`seed %d plain=false persist=true evidence=true
			at 1s: apply target=main other= for=0s
			at 12s: failover target=master other= for=5s`, seed))
		if err != nil {
			t.Fatal(err)
		}
		r := run(t, s, true)
		paused := timesOf(t, r.Trace, string(switchover.LabelPause))
		resumed := timesOf(t, r.Trace, string(switchover.LabelUnpause))
		switched := timesOf(t, r.Trace, "+switch-master")
		if len(r.Violations) > 0 || len(paused) == 0 || len(resumed) == 0 || len(switched) != nodeCount {
			t.Fatalf("seed %d: paused at %v, resumed at %v, sentinels switched at %v, violations %q",
				seed, paused, resumed, switched, r.Violations)
		}
		outage := max(resumed[len(resumed)-1], switched[nodeCount-1]) - paused[0]
		if t.Logf("seed %d: %v", seed, outage); outage > limit {
			t.Errorf("seed %d: writes were unavailable for %v, want at most %v", seed, outage, limit)
		}
	}
}

// timesOf returns the times of the trace lines that contain text.
func timesOf(t *testing.T, trace []string, text string) (times []time.Duration) {
	t.Helper()
	for _, line := range trace {
		if !strings.Contains(line, text) {
			continue
		}
		at, err := time.ParseDuration(strings.Fields(line)[0] + "s")
		if err != nil {
			t.Fatal(err)
		}
		times = append(times, at)
	}
	return times
}
