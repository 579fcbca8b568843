//go:build sim

package sim

import (
	"strings"
	"testing"
)

// TestSeeds checks a few seeds and prints the minimized schedule of any that fail. `make sim` runs
// many more.
func TestSeeds(t *testing.T) {
	n := 12
	if raceEnabled {
		n = 2
	}
	cover := NewCoverage()
	for i := range n {
		r := runSeed(t, *firstFlag+uint64(i))
		cover.Add(r.Coverage)
		if len(r.Violations) > 0 {
			t.Fatalf("seed %d failed:\n%s\nminimized schedule:\n%s", r.Seed, strings.Join(r.Violations, "\n"), r.Schedule)
		}
	}
	if cover.States["prepared to running"] == 0 || cover.Safe == 0 {
		t.Errorf("the runs did not come far:\n%s", cover)
	}
}
