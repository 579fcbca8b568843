package systemd

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestStopping checks that a live process in a deactivating unit is reported as stopping (hazard
// D2).
func TestStopping(t *testing.T) {
	t.Parallel()
	for active, want := range map[string]bool{"active": false, "deactivating": true} {
		if got := (unitState{active: active, pid: 1}).status(); got.State != fleet.UnitActive || got.Stopping != want {
			t.Errorf("%s: %+v", active, got)
		}
	}
	if got := (unitState{active: "deactivating"}).status(); got.Stopping {
		t.Errorf("a process that has ended is still being stopped: %+v", got)
	}
}
