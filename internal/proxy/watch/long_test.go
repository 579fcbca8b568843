//go:build long

package watch_test

import (
	"testing"

	"github.com/redfleet/redfleet/internal/proxy/lead"
)

// TestCrashDelayLong checks that after a crash the proxy does not wait for the leases of other proxies.
func TestCrashDelayLong(t *testing.T) {
	if took := crashMaster(t); took >= lead.Lease {
		t.Errorf("writes resumed after %s", took)
	}
}
