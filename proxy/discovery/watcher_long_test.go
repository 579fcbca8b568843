//go:build long

package discovery_test

import (
	"testing"

	"github.com/redfleet/redfleet/proxy/routing"
)

// TestCrashDelayLong checks that after a crash the proxy does not wait for the leases of other proxies.
func TestCrashDelayLong(t *testing.T) {
	if took := crashMaster(t); took >= routing.Lease {
		t.Errorf("writes resumed after %s", took)
	}
}
