package notify

import (
	"errors"
	"time"

	"github.com/cenkalti/backoff/v5"
)

// longestAsked is the most of a Retry-After that is kept to.
const longestAsked = time.Hour

// noError is a receiver's own no. Any other error means that it is away, which is waited out.
type noError struct {
	error
	// final: it is about this event. Else it may be about all, as with a wrong password.
	final bool
}

// laterError is of a receiver that says when to come back.
type laterError struct {
	error
	wait time.Duration
}

// tries are those that failed since the receiver last took an event.
type tries struct {
	waits  *backoff.ExponentialBackOff
	doubt  time.Duration
	failed int
	// no is since when it has said nothing but no.
	no time.Time
}

func newTries(l *limits) *tries {
	waits := backoff.NewExponentialBackOff()
	waits.InitialInterval, waits.MaxInterval, waits.Multiplier, waits.RandomizationFactor = l.firstWait, l.longestWait, 2, 0.1
	return &tries{waits: waits, doubt: l.doubt}
}

// after says how long to wait, and whether the same event is tried then.
func (t *tries) after(err error, now time.Time) (wait time.Duration, again bool) {
	no, isNo := errors.AsType[noError](err)
	switch {
	case no.final, isNo && !t.no.IsZero() && now.Sub(t.no) >= t.doubt:
		t.no = time.Time{}
		return 0, false
	case !isNo:
		t.no = time.Time{}
	case t.no.IsZero():
		t.no = now
	}
	t.failed++
	later, _ := errors.AsType[laterError](err)
	return max(t.waits.NextBackOff(), min(later.wait, longestAsked)), true
}
