package switchover

import "testing"

// TestDrillKindOnNode checks that only the drills that crash the master must run on its node.
func TestDrillKindOnNode(t *testing.T) {
	t.Parallel()
	for kind, want := range map[DrillKind]bool{"kill": true, "isolate": true, "": false} {
		if got := kind.OnNode(); got != want {
			t.Errorf("%q: got %t, want %t", kind, got, want)
		}
	}
}
