//go:build long

package redismodel

import "testing"

// TestLongConformance is TestConformance for scripts that wait on Sentinel's slow timers. It needs
// neither machines nor root.
func TestLongConformance(t *testing.T) {
	for _, sc := range longScripts() {
		t.Run(sc.name, func(t *testing.T) {
			t.Parallel()
			compare(t, sc)
		})
	}
}
