package synchronous

import (
	"time"

	"github.com/redfleet/redfleet/internal/sys/kernel"
)

// hangWatch measures how long a main thread has neither run nor waited for a disk or a CPU. An idle server wakes several
// times a second. The zero value is ready to use.
type hangWatch struct {
	last      kernel.Activity
	sampledAt time.Time
	stillFor  time.Duration
}

// add takes the next sample. If the thread has been hung for limit, it returns the cause, and otherwise "".
func (h *hangWatch) add(sample kernel.Activity, now time.Time, limit time.Duration) (cause string) {
	switch sample.State {
	case kernel.Stopped:
		cause = "its process was stopped by a signal or a debugger"
	case kernel.Frozen:
		cause = "its cgroup is frozen"
	case kernel.Sleeping:
		cause = "its main thread is asleep or deadlocked"
	}
	if cause == "" || sample != h.last {
		*h = hangWatch{last: sample, sampledAt: now}
		return ""
	}
	// After a longer gap the whole node may have been paused, and the server has had no chance to run yet.
	h.stillFor, h.sampledAt = h.stillFor+min(now.Sub(h.sampledAt), 2*inspectInterval), now
	if h.stillFor < limit {
		return ""
	}
	return cause
}
