package relay

import "time"

// Felt is a time in which commands were slow or failed in the proxy, as their clients had it.
type Felt struct {
	// From is when the first of them came, Until when the last one was answered.
	From, Until time.Time
	// Waited are those whose reply took SlowFrom or longer, and Errors those that found no server or are in doubt.
	Waited, Errors int
	Longest        time.Duration
}

const (
	// SlowFrom is the wait from which a command counts. Those that block by themselves never do.
	SlowFrom = 50 * time.Millisecond
	// feltApart is the calm after which such a time is over.
	feltApart = 2 * time.Second
)

// feel counts a command that came at some time, and is answered now.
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

// Felt gives the last such time, once.
func (r *Relay) Felt() (f Felt) {
	r.call(func() { f, r.felt = r.felt, Felt{} })
	return f
}
