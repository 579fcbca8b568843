package notify

import (
	"errors"
	"time"

	"github.com/cenkalti/backoff/v5"
)

// longestAsked caps Retry-After.
const longestAsked = time.Hour

// noError is an explicit rejection. Other errors are outages and are retried indefinitely.
type noError struct {
	error
	// final is set if the event itself is at fault, rather than, for example, the password.
	final bool
}

// laterError carries a Retry-After delay.
type laterError struct {
	error
	wait time.Duration
}

// tries tracks failures since the last successful delivery.
type tries struct {
	waits  *backoff.ExponentialBackOff
	doubt  time.Duration
	failed int
	// no is when the current run of rejections began.
	no time.Time
}

func newTries(l *limits) *tries {
	waits := backoff.NewExponentialBackOff()
	waits.InitialInterval, waits.MaxInterval, waits.Multiplier, waits.RandomizationFactor = l.firstWait, l.longestWait, 2, 0.1
	return &tries{waits: waits, doubt: l.doubt}
}

// after records a failure and returns the delay and whether to retry the event.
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
