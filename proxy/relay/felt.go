package relay

import "time"

// Felt describes a period in which clients saw slow or failed commands.
type Felt struct {
	// From is when the first such command arrived, Until when the last was answered.
	From, Until time.Time
	// Waited counts commands that took at least SlowFrom. Errors counts those that found no server
	// or are in doubt.
	Waited, Errors int
	Longest        time.Duration
}

const (
	// SlowFrom is the threshold for a slow command. Blocking commands never count.
	SlowFrom = 50 * time.Millisecond
	// feltApart is the quiet time that ends a period.
	feltApart = 2 * time.Second
)

// feel records a just-answered command if it was slow or failed.
func (r *Relay) feel(came time.Time, failed bool) {
	wait := r.now.Sub(came)
	if wait < SlowFrom && !failed {
		return
	}
	f := &r.felt
	if came.Sub(f.Until) > feltApart {
		*f = Felt{From: came}
	}
	if f.Until = r.now; came.Before(f.From) {
		f.From = came
	}
	if failed {
		f.Errors++
	}
	if wait >= SlowFrom {
		f.Waited, f.Longest = f.Waited+1, max(f.Longest, wait)
	}
}

// Felt returns and clears the latest period of slow or failed commands.
func (r *Relay) Felt() (f Felt) {
	r.call(func() { f, r.felt = r.felt, Felt{} })
	return f
}
