//go:build sim

package sim

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestNodeLoss checks which faults make the master on n1 pause, and which make the deputy on n3 replace it.
func TestNodeLoss(t *testing.T) {
	for name, c := range map[string]struct {
		faults           string
		paused, replaced bool
	}{
		"power loss":            {"at 10s: power-off target=n1 for=4s", false, true},
		"power loss, no Consul": {"at 9s: consul-out-for-all for=8s\nat 10s: power-off target=n1 for=4s", false, true},
		"partition":             {"at 10s: cut target=n1 other=n2 for=4s\nat 10s: cut target=n1 other=n3 for=4s", true, true},
		"its packets are dropped": {
			"at 10s: cut-one-way target=n1 other=n2 for=4s\nat 10s: cut-one-way target=n1 other=n3 for=4s", true, true},
		"short partition":         {"at 10s: isolate target=n1 for=200ms", false, false},
		"busy server":             {"at 10s: freeze-redis target=n1 for=3s", false, false},
		"frozen agent":            {"at 10s: freeze-agent target=n1 for=3s", true, false},
		"the deputy is cut off":   {"at 10s: cut target=n1 other=n3 for=4s", false, false},
		"a witness is cut off":    {"at 10s: cut target=n1 other=n2 for=4s", false, false},
		"partition with no agent": {"at 10s: kill-agent target=n1\nat 10.5s: isolate target=n1 for=3s", false, false},
		"partition with a frozen agent": {
			"at 10s: freeze-agent target=n1 for=8s\nat 11s: isolate target=n1 for=3s", true, false},
		"both other nodes are lost": {"at 10s: power-off target=n2 for=15s\nat 10s: power-off target=n3 for=15s", true, false},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := ParseSchedule("seed 1 plain=false persist=true evidence=true\nlost after=600000000ns\n" +
				"at 1s: apply target=main\n" + c.faults)
			errtest.Must(t, err)
			r := run(t, s, true)
			paused, replaced := strings.Contains(strings.Join(r.Trace, "\n"), "pausing writes"), r.Coverage.Rules[lostNodeReplaced] > 0
			if paused != c.paused || replaced != c.replaced || len(r.Violations) > 0 {
				t.Errorf("paused: %t, replaced: %t, violations: %q", paused, replaced, r.Violations)
			}
		})
	}
}
