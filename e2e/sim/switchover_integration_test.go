//go:build sim

package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestSwitchoverOutage limits the time from when a master stops accepting writes until the pause has ended and the
// sentinels name the new master. From then on a client can write, whichever sentinel it queries. A sentinel promotes
// within three ticks of 100 ms, and would need another second to detect that on its own.
func TestSwitchoverOutage(t *testing.T) {
	const (
		limit      = 500 * time.Millisecond
		shutDown   = "at 20s: shut-down target=master other= for=5s\n"
		lateLeader = "at 19s: freeze-coordinator target=c1 for=4s\nat 19s: freeze-coordinator target=c2 for=4s\n"
		failover   = "at 20s: failover target=master other= for=5s\n"
	)
	pause, unpause := "label before "+string(switchover.LabelPause), "label after "+string(switchover.LabelUnpause)
	freeze := fmt.Sprintf("on %q before 1: freeze-redis target=n2 other= for=2s", switchover.LabelAsk)
	for name, c := range map[string]struct {
		events, firstLine string
		// sentinels is how many must log the switch. The one that leads a failover reports the new master immediately,
		// but logs it only when the other replicas follow.
		sentinels int
		limit     time.Duration
	}{
		"a request":         {failover, pause, nodeCount, limit},
		"the stop hook":     {shutDown, pause, nodeCount, limit},
		"a late leader":     {lateLeader + shutDown, pause, nodeCount, limit},
		"SIGTERM":           {"at 20s: stop-redis target=master other= for=0s", string(StopRedis), nodeCount - 1, limit},
		"a replica freezes": {failover + freeze, pause, nodeCount - 1, 2*time.Second + limit},
	} {
		for seed := 1; seed <= 5; seed++ {
			s, err := ParseSchedule(fmt.Sprintf(`seed %d plain=false persist=true evidence=true
				at 1s: apply target=main other= for=0s
				%s`, seed, c.events))
			errtest.Must(t, err)
			r := run(t, s, true)
			stopped, switched := timesOf(t, r.Trace, c.firstLine), timesOf(t, r.Trace, "+switch-master")
			if len(r.Violations) > 0 || len(stopped) == 0 || len(switched) != nodeCount {
				t.Fatalf("%s, seed %d: writes stopped at %v, sentinels switched at %v, violations %q",
					name, seed, stopped, switched, r.Violations)
			}
			outage := slices.Max(append(timesOf(t, r.Trace, unpause), switched[c.sentinels-1])) - stopped[0]
			if t.Logf("%s, seed %d: %v", name, seed, outage); outage > c.limit {
				t.Errorf("%s, seed %d: writes were unavailable for %v, want at most %v", name, seed, outage, c.limit)
			}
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
		errtest.Must(t, err)
		times = append(times, at)
	}
	return times
}
