package converge

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// RuleEndsAtStart delays the start of a crash-looping instance.
const RuleEndsAtStart = "ends-at-start"

const (
	// startsWithoutBackoff is the number of consecutive starts without backoff. A crashed process should
	// restart immediately, and that restart may hit a transient error.
	startsWithoutBackoff = 3
	// maxBackoff is the maximum backoff.
	maxBackoff = time.Minute
	// backoffResetAfter is the gap between starts that resets the count. Without an agent, nothing else
	// detects that the instance was healthy.
	backoffResetAfter = 3 * time.Minute
	// Settled is the uptime that resets the count of starts.
	Settled = 10 * time.Second
)

// Tries counts the starts since an instance last ran for Settled.
type Tries struct {
	N int `json:"n,omitempty"`
	// Last is when the last start was planned, in Unix milliseconds. Wall-clock time suffices,
	// since it affects only the backoff.
	Last int64 `json:"last,omitempty"`
}

// Another returns t with one more start counted.
func (t Tries) Another(at time.Time) Tries {
	if since := at.Sub(time.UnixMilli(t.Last)); since < 0 || since > backoffResetAfter {
		t.N = 0
	}
	return Tries{N: t.N + 1, Last: at.UnixMilli()}
}

// Series reports whether the instance is in a crash loop.
func (t Tries) Series() bool { return t.N >= startsWithoutBackoff }

// backingOff reports whether the backoff, which doubles from one second, is still running.
func (t Tries) backingOff(now time.Time) bool {
	if !t.Series() {
		return false
	}
	pause := maxBackoff
	if doublings := t.N - startsWithoutBackoff; doublings < 6 {
		pause = time.Second << doublings
	}
	since := now.Sub(time.UnixMilli(t.Last))
	return since >= 0 && since < pause
}

// unlessJustStarted lets a responding instance keep running while its next start would back off. Otherwise restarts in
// quick succession would leave it stopped and be reported as a crash loop, which halts a rollout.
func unlessJustStarted(g *fleet.InstanceGoal, in Instance, now time.Time, steps []Step) []Step {
	if !in.Memory.Tries.backingOff(now) || !answers(g.Kind, in) {
		return steps
	}
	return slices.DeleteFunc(steps, func(s Step) bool { return s.Kind == Restart })
}

// unlessBackingOff drops a start during backoff. The reason is constant, so that the report does not
// change with each attempt.
func unlessBackingOff(in Instance, now time.Time, steps []Step, because why) ([]Step, why) {
	if len(steps) == 0 || steps[0].Kind == Promote || !in.Memory.Tries.backingOff(now) {
		return steps, because
	}
	return nil, why{RuleEndsAtStart, fleet.EndsAtStart + " and is restarted with a backoff of up to one minute"}
}
