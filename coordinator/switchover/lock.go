package switchover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Store is the subset of the Consul client used by the lock.
type Store interface {
	CreateSession(ctx context.Context, name string, ttl, lockDelay time.Duration) (string, error)
	DestroySession(ctx context.Context, id string) error
	Acquire(ctx context.Context, key string, val []byte, session string) (bool, error)
	Release(ctx context.Context, key string, val []byte, session string) (bool, error)
	Get(ctx context.Context, key string) (consul.Entry, bool, error)
}

const (
	// unlockTimeout is the timeout for unlocking after cancellation.
	unlockTimeout = 2 * time.Second
	// unlockPause is the delay between unlock attempts, each of which retries internally.
	unlockPause = time.Second
)

// Locked runs f while holding the fleet's lock, or returns ErrLocked if the lock is taken. f
// runs once regardless of Consul outages, and its error is returned unchanged.
//
// The lock's session expires after ttl and is not renewed, so a killed drill blocks the next for at
// most twice that long (hazard K1). A coordinator passes its lease's session instead, so that the
// lock expires with the lease.
func Locked(ctx context.Context, s Store, effects effect.Runner, name, who, lease string, ttl time.Duration, f func(ctx context.Context, session string) error) error {
	key, id := fleet.KeysOf(name).Drill(), lease
	defer func() {
		if id == "" {
			return
		}
		unlock(ctx, lease != "", func(ctx context.Context) error {
			return effects.Do(ctx, LabelUnlock, func(ctx context.Context) error {
				return consul.WithRetry(ctx, nil, func(ctx context.Context) error {
					if lease == "" {
						return s.DestroySession(ctx, id)
					}
					_, err := s.Release(ctx, key, nil, id)
					return err
				})
			})
		})
	}()
	mine := false
	err := effects.Do(ctx, LabelLock, func(ctx context.Context) (err error) {
		if lease == "" {
			if id, err = s.CreateSession(ctx, "redfleet drill of "+name, ttl, 0); err != nil {
				return err
			}
		}
		mine, err = s.Acquire(ctx, key, []byte(who), id)
		return err
	})
	switch {
	case err != nil:
		return err
	case !mine:
		e, _, err := s.Get(ctx, key)
		if err != nil {
			return err
		}
		return fmt.Errorf("%w (%s); if it was killed, its lock expires automatically", ErrLocked, e.Value)
	}
	return f(ctx, id)
}

// LockTTL returns how long the lock may be held.
func (r Runner) LockTTL(op fleet.Operation) time.Duration {
	return r.Fault.Outage + 2*recoveryTimeout(op) + time.Minute
}

// WithLock takes the lock, and calls do if the preconditions hold and the master is on op.Node.
func (r Runner) WithLock(ctx context.Context, op fleet.Operation, do func(ctx context.Context, f Finding, session string) error) error {
	return r.locked(ctx, op, func(ctx context.Context, session string) error {
		f, err := r.Check(ctx, op)
		if err == nil {
			err = cmp.Or(f.Refused(), f.Elsewhere(op.Node))
		}
		if err != nil {
			return err
		}
		return do(ctx, f, session)
	})
}

// locked calls Locked, unless the enclosing drill already holds the lock.
func (r Runner) locked(ctx context.Context, op fleet.Operation, f func(ctx context.Context, session string) error) error {
	if op.Drill != "" {
		e, _, err := r.Client.Get(ctx, fleet.KeysOf(r.Fleet).Drill())
		if err != nil {
			return err
		}
		if e.Session == op.Drill {
			return f(ctx, op.Drill)
		}
	}
	return Locked(ctx, r.Shared.of(r.Client, op.Groups[0]), r.Effects, r.Fleet, op.By, r.Lease, r.LockTTL(op), f)
}

// unlock releases the lock. Consul may have lost its leader along with the failed node. If sessionLasts
// is set, the session is a coordinator's and will not expire, so unlock retries until ctx is done.
func unlock(ctx context.Context, sessionLasts bool, try func(ctx context.Context) error) {
	for ctx.Err() == nil {
		err := try(ctx)
		if ctx.Err() != nil {
			break
		}
		if !errors.Is(err, consul.ErrUnavailable) || !sessionLasts {
			return
		}
		_ = ctxtime.Sleep(ctx, unlockPause) // the loop checks ctx
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), unlockTimeout)
	defer cancel()
	_ = try(last) // on failure, the lock expires
}
