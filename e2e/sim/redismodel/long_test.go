//go:build long

package redismodel

import "testing"

// TestLongConformance is TestConformance for all scripts, and also compares their durations.
func TestLongConformance(t *testing.T) {
	for _, sc := range append(scripts(), longScripts()...) {
		t.Run(sc.name, func(t *testing.T) {
			t.Parallel()
			compare(t, sc, true)
		})
	}
}
