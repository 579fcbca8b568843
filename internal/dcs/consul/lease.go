package consul

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// leaseStore is what a lease needs of Consul.
type leaseStore interface {
	CreateSession(ctx context.Context, name string, ttl, lockDelay time.Duration) (string, error)
	RenewSession(ctx context.Context, id string) error
	DestroySession(ctx context.Context, id string) error
	Acquire(ctx context.Context, key string, val []byte, session string) (bool, error)
	Release(ctx context.Context, key string, val []byte, session string) (bool, error)
	WatchKey(ctx context.Context, key string, fn func(e Entry, found bool)) error
	Txn(ctx context.Context, ops ...Op) ([]Entry, error)
	RestartWatches()
}

// Lease is a key that one process at a time holds through a session.
//
// It has three safeguards: Consul grants the lock to one session at a time, the holder stops by its
// monotonic clock before the session can expire, and every write includes CheckSession, which
// rejects a holder that was frozen (promise fenced-leader, hazard K3).
type Lease struct {
	store     leaseStore
	key       string
	value     []byte
	ttl       time.Duration
	lockDelay time.Duration
	jitter    Jitter
	onError   func(what string, err error)
}

// Lease returns a lease on key. value describes the holder, and ttl is the session TTL (at least 10
// s). After a crash, the lease is free within twice the ttl plus lockDelay (hazard K1).
func (c *Client) Lease(key, value string, ttl, lockDelay time.Duration) *Lease {
	return &Lease{store: c, key: key, value: []byte(value), ttl: ttl, lockDelay: lockDelay, jitter: c.jitter, onError: c.onError}
}

// Run campaigns for the lease and calls f while holding it.
//
// f's context is canceled when the lease is lost or in doubt, at least a tenth of the TTL before
// the session can expire. f must then return, and Run campaigns again. If f returns earlier or ctx
// is done, Run releases the lease and returns the respective error. No goroutine outlives Run.
func (l *Lease) Run(ctx context.Context, f func(ctx context.Context, held *Held) error) error {
	retry := newBackoff(100*time.Millisecond, 5*time.Second, l.jitter, "campaign")
	failing := false
	for {
		held, err := l.campaign(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			failing = true
			l.onError("campaigning for "+l.key, err)
			if ctxtime.Sleep(ctx, retry.NextBackOff()) != nil {
				return ctx.Err()
			}
			continue
		}
		if failing {
			failing = false
			l.onError("campaigning for "+l.key, nil)
		}
		retry.Reset()
		err = l.hold(ctx, held, f)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case !errors.Is(err, ErrLeaseLost):
			return err
		}
		l.onError("holding "+l.key, err)
	}
}

// errDeadlinePassed means that the local deadline passed.
var errDeadlinePassed = fmt.Errorf("%w: it could not be renewed in time", ErrLeaseLost)

// hold runs f while the lease is renewed and watched. The error is ErrLeaseLost
// when the lease was lost first, else f's.
func (l *Lease) hold(ctx context.Context, held *Held, f func(context.Context, *Held) error) error {
	heldCtx, lose := context.WithCancelCause(ctx)
	fence := time.AfterFunc(time.Until(held.Deadline()), func() {
		lose(errDeadlinePassed)
	})
	defer fence.Stop()
	ended := make(chan struct{}, 2)
	go func() {
		lose(l.keepRenewed(heldCtx, held, fence))
		ended <- struct{}{}
	}()
	go func() {
		lose(l.watchHolder(heldCtx, held))
		ended <- struct{}{}
	}()
	err := f(heldCtx, held)
	lost := context.Cause(heldCtx)
	// Before releasing, so that leftover work of f cannot pass Guard.
	held.end()
	lose(nil)
	<-ended
	<-ended
	if errors.Is(lost, ErrLeaseLost) {
		l.release(ctx, held.session, false)
		return lost
	}
	l.release(ctx, held.session, true)
	return err
}

// keepRenewed renews the session at a third of the TTL, minus jitter, and resets fence on success.
// It returns why the lease was lost. A session that aged during a lock-delay or slow acquire is
// renewed immediately, since losing it would start another lock-delay.
func (l *Lease) keepRenewed(ctx context.Context, held *Held, fence *time.Timer) error {
	pause := func() time.Duration { return l.ttl/3 - l.jitter("renew", l.ttl/30+1) }
	retry := newBackoff(l.ttl/60, l.ttl/10, l.jitter, "renew")
	next := pause()
	if held.age() > l.ttl/3 {
		next = 0
	}
	failing := false
	for ctxtime.Sleep(ctx, next) == nil {
		// Consul restarts the TTL later than this.
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, min(time.Until(held.Deadline()), l.ttl/4))
		err := l.store.RenewSession(limited, held.session)
		cancel()
		switch {
		case err == nil:
			held.extend(began)
			fence.Reset(time.Until(held.Deadline()))
			next = pause()
			retry.Reset()
			if failing {
				failing = false
				l.onError("renewing the lease "+l.key, nil)
				l.store.RestartWatches() // they may be blocked on a server that has failed (hazard K11)
			}
		case errors.Is(err, ErrSessionGone):
			return fmt.Errorf("%w: %w", ErrLeaseLost, err)
		case ctx.Err() != nil:
			return nil
		case time.Until(held.Deadline()) <= 0: // fence is firing too
			return errDeadlinePassed
		default:
			failing = true
			l.onError("renewing the lease "+l.key, err)
			next = retry.NextBackOff()
		}
	}
	return nil
}

// watchHolder detects what a renewal cannot: the key being released, deleted or taken over while
// the session is valid.
func (l *Lease) watchHolder(ctx context.Context, held *Held) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	// The error only repeats ctx's cause.
	_ = l.store.WatchKey(ctx, l.key, func(e Entry, found bool) {
		switch {
		case !found:
			stop(fmt.Errorf("%w: its key %s was deleted", ErrLeaseLost, l.key))
		case e.Session != held.session:
			stop(fmt.Errorf("%w: %s is held by %q", ErrLeaseLost, l.key, e.Session))
		}
	})
	return context.Cause(ctx)
}

// release destroys the session, even if ctx is done. Releasing first avoids the lock-delay, which
// must stay after a loss because a write may be in flight.
func (l *Lease) release(ctx context.Context, session string, release bool) {
	limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(2*time.Second, l.ttl/3))
	defer cancel()
	if release {
		if _, err := l.store.Release(limited, l.key, l.value, session); err != nil {
			l.onError("releasing the lease "+l.key, err)
		}
	}
	if err := l.store.DestroySession(limited, session); err != nil {
		l.onError("releasing the lease "+l.key, err)
	}
}
