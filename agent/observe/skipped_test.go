package observe

import (
	"testing"

	"github.com/redfleet/redfleet/internal/redis"
)

func TestOnlySkipsDuringAModuleChangeCount(t *testing.T) {
	var h history
	for i, step := range []struct {
		changing bool
		run      string
		count    int64
		want     bool
	}{
		{false, "a", 2, false}, {true, "a", 2, false}, {true, "a", 3, true}, {true, "b", 2, true},
		{false, "b", 2, false}, {true, "b", 0, false}, {true, "b", 1, true},
	} {
		if got := h.skipped(step.changing, &redis.Info{RunID: step.run, Skipped: step.count}); got != step.want {
			t.Errorf("step %d: got %t", i, got)
		}
	}
}
