package notify

import (
	"errors"
	"time"

	"github.com/cenkalti/backoff/v5"
)

// maxRetryAfter caps Retry-After.
const maxRetryAfter = time.Hour

// rejectedError is an explicit rejection. Other errors are outages and are retried indefinitely.
type rejectedError struct {
	error
	// final is set if the event itself is at fault, rather than, for example, the password.
	final bool
}

// retryAfterError carries a Retry-After delay.
type retryAfterError struct {
	error
	wait time.Duration
}

// attempts tracks failures since the last successful delivery.
type attempts struct {
	waits  *backoff.ExponentialBackOff
	doubt  time.Duration
	failed int
	// rejections is when the current run of rejections began.
	rejections time.Time
}

func newAttempts(l *limits) *attempts {
	waits := backoff.NewExponentialBackOff()
	waits.InitialInterval, waits.MaxInterval, waits.Multiplier, waits.RandomizationFactor = l.firstWait, l.maxWait, 2, 0.1
	return &attempts{waits: waits, doubt: l.doubt}
}

// recordFailure records a failure and returns the delay and whether to retry the event.
func (t *attempts) recordFailure(err error, now time.Time) (wait time.Duration, again bool) {
	no, isNo := errors.AsType[rejectedError](err)
	switch {
	case no.final, isNo && !t.rejections.IsZero() && now.Sub(t.rejections) >= t.doubt:
		t.rejections = time.Time{}
		return 0, false
	case !isNo:
		t.rejections = time.Time{}
	case t.rejections.IsZero():
		t.rejections = now
	}
	t.failed++
	later, _ := errors.AsType[retryAfterError](err)
	return max(t.waits.NextBackOff(), min(later.wait, maxRetryAfter)), true
}
