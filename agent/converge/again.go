package converge

import (
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// RuleEndsAtStart holds an instance whose starts end before it serves.
const RuleEndsAtStart = "ends-at-start"

const (
	// freeTries is how many starts in a row cost no pause: a process that crashed is to
	// be back at once, and the start after it may have met a moment's trouble.
	freeTries = 3
	// mostPause is the longest between two starts.
	mostPause = time.Minute
	// longAgo: a start so long after the one before is no part of a series. Where no agent
	// runs nobody sees that the instance serves.
	longAgo = 3 * time.Minute
	// Settled is how long an instance must answer until its series of starts is over.
	Settled = 10 * time.Second
)

// Tries are the starts of an instance that followed each other without its having
// answered for Settled.
type Tries struct {
	N int `json:"n,omitempty"`
	// Last is when the last one was decided, in milliseconds: at most a pause rests on it,
	// so the wall clock will do.
	Last int64 `json:"last,omitempty"`
}

// Another counts a start.
func (t Tries) Another(at time.Time) Tries {
	if since := at.Sub(time.UnixMilli(t.Last)); since < 0 || since > longAgo {
		t.N = 0
	}
	return Tries{N: t.N + 1, Last: at.UnixMilli()}
}

// Series tells that the instance ends at each start, so that the next ones wait.
func (t Tries) Series() bool { return t.N >= freeTries }

// pausing: the next start of a series is not due yet. The pauses double, from a second on.
func (t Tries) pausing(now time.Time) bool {
	if !t.Series() {
		return false
	}
	pause := mostPause
	if doublings := t.N - freeTries; doublings < 6 {
		pause = time.Second << doublings
	}
	since := now.Sub(time.UnixMilli(t.Last))
	return since >= 0 && since < pause
}

// unlessPausing withholds the start of an instance that ends at each one. The reason
// is the same over a whole series, so that a report does not change with each start.
func unlessPausing(in Instance, now time.Time, steps []Step, because why) ([]Step, why) {
	if len(steps) == 0 || steps[0].Kind == Promote || !in.Memory.Tries.pausing(now) {
		return steps, because
	}
	return nil, why{RuleEndsAtStart, fleet.EndsAtStart + ", and is started again at growing intervals, of a minute at most"}
}
