//go:build sim

package sim

import (
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestFlappingPreferredNode checks that the wait grows while returns do not last. With the default wait, a node that
// crashes a minute after each return would otherwise cause nine more failovers in an hour.
func TestFlappingPreferredNode(t *testing.T) {
	s, err := ParseSchedule(`seed 1 plain=false persist=true evidence=true
		preferred node=n1
		faults until=1h0m10s
		at 1s: apply target=main other= for=0s
		at 10s: crash-after-return target= other= for=1m`)
	errtest.Must(t, err)
	r := run(t, s, true)
	returns := timesOf(t, r.Trace, masterReturned)
	if t.Logf("returns at %v", returns); len(returns) < 2 || len(returns) > 4 || len(r.Violations) > 0 {
		t.Errorf("%d returns in an hour, want 2 to 4; violations: %q", len(returns), r.Violations)
	}
}
