package sim

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// unlike runs a seed twice and returns the difference, or "". Only `make sim` checks this, because
// runs are reproducible only on one core and without the race detector, which randomizes goroutine
// scheduling.
func unlike(t *testing.T, seed uint64) string {
	t.Helper()
	first, second := run(t, scheduleOf(seed), true), run(t, scheduleOf(seed), true)
	if first.Hash == second.Hash && first.Steps == second.Steps {
		return ""
	}
	slices.Sort(first.Trace)
	slices.Sort(second.Trace)
	return fmt.Sprintf("%.3000s", cmp.Diff(first.Trace, second.Trace))
}
