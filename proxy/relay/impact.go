package relay

import "time"

// ClientImpact describes a period in which clients saw slow or failed commands.
type ClientImpact struct {
	// From is when the first such command arrived, Until when the last was answered.
	From, Until time.Time
	// Waited counts commands that took at least SlowThreshold. Errors counts those that found no server
	// or are in doubt.
	Waited, Errors int
	Longest        time.Duration
}

const (
	// SlowThreshold is the threshold for a slow command. Blocking commands never count.
	SlowThreshold = 50 * time.Millisecond
	// impactGap is the quiet time that ends a period.
	impactGap = 2 * time.Second
)

// recordImpact records a just-answered command if it was slow or failed.
func (r *Relay) recordImpact(arrivedAt time.Time, failed bool) {
	wait := r.now.Sub(arrivedAt)
	if wait < SlowThreshold && !failed {
		return
	}
	f := &r.impact
	if arrivedAt.Sub(f.Until) > impactGap {
		*f = ClientImpact{From: arrivedAt}
	}
	if f.Until = r.now; arrivedAt.Before(f.From) {
		f.From = arrivedAt
	}
	if failed {
		f.Errors++
	}
	if wait >= SlowThreshold {
		f.Waited, f.Longest = f.Waited+1, max(f.Longest, wait)
	}
}

// TakeImpact returns and clears the latest period of slow or failed commands.
func (r *Relay) TakeImpact() (f ClientImpact) {
	r.call(func() { f, r.impact = r.impact, ClientImpact{} })
	return f
}
