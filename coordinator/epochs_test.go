package coordinator

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestHorizon checks that a lower committed epoch reveals a Consul restore and raises the epoch
// floor, unless the fleet ID differs.
func TestHorizon(t *testing.T) {
	var f epochFloor
	for i, tc := range []struct {
		fleet          string
		epoch, index   uint64
		fell           bool
		restored, plan uint64
	}{
		{"f", 1, 7, false, 0, 1},
		{"f", 3, 9, false, 0, 3},
		{"f", 3, 12, false, 0, 3},
		{"f", 2, 20, true, 20, 1003}, // restored; another coordinator may have committed 4
		{"f", 2, 25, false, 20, 1003},
		{"f", 1004, 30, false, 20, 1004}, // planned above it
		{"f", 1, 22, true, 22, 2004},
		{"f", 2, 40, false, 22, 2004},
		{"", 0, 50, true, 50, 0}, // emptied
		{"", 0, 60, false, 50, 0},
		{"f", 2005, 9, false, 9, 2005}, // rebuilt in another Consul
		{"f", 2005, 30, false, 9, 2005},
		{"other", 1, 60, false, 0, 1},
	} {
		if i == 3 {
			f.notePlanned(2) // lower than the committed epoch
		}
		var c *fleet.Control
		if tc.fleet != "" {
			c = &fleet.Control{FleetID: tc.fleet, Committed: tc.epoch}
		}
		if fell := f.observeControl(c, tc.index); fell != tc.fell || f.restored != tc.restored {
			t.Errorf("look %d: restored %v at %d, want %v at %d", i, fell, f.restored, tc.fell, tc.restored)
		}
		if state := f.applyTo(fleet.State{Control: c}); state.Highest != tc.plan {
			t.Errorf("look %d: plans above %d, want %d", i, state.Highest, tc.plan)
		}
	}
	f.notePlanned(7)
	if state := f.applyTo(fleet.State{Control: &fleet.Control{FleetID: "other", Committed: 1}}); state.Highest != 7 {
		t.Errorf("plans above %d after a commit whose answer was lost, want 7", state.Highest)
	}
}

// TestLostOperationRevealsARestore covers operations that commit no epoch, such as a switchover.
func TestLostOperationRevealsARestore(t *testing.T) {
	const older, newer = "01ARZ3NDEKTSV4RRFFQ69G5FAV", "01BRZ3NDEKTSV4RRFFQ69G5FAV"
	var f epochFloor
	for i, tc := range []struct {
		ids      []string
		restored bool
	}{{[]string{older, "recovered-at-3-0"}, false}, {[]string{older, newer}, false}, {[]string{newer}, false}, {[]string{older}, true}} {
		state := fleet.State{Operations: map[string]fleet.Operation{}}
		for _, id := range tc.ids {
			state.Operations[id] = fleet.Operation{}
		}
		if f.observeOperations(state, 7); f.unrecorded != tc.restored || (f.restored == 7) != tc.restored {
			t.Errorf("look %d: %+v", i, f)
		}
	}
}
