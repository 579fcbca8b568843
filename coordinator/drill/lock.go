package drill

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
)

// store is what the lock needs of Consul.
type store interface {
	CreateSession(ctx context.Context, name string, ttl, lockDelay time.Duration) (string, error)
	DestroySession(ctx context.Context, id string) error
	Acquire(ctx context.Context, key string, val []byte, session string) (bool, error)
	Release(ctx context.Context, key string, val []byte, session string) (bool, error)
	Get(ctx context.Context, key string) (consul.Entry, bool, error)
}

const (
	// giveUpIn bounds the end of the lock where nobody waits for it any longer.
	giveUpIn = 2 * time.Second
	// unlockPause is between two tries to give it up, each of which is patient itself.
	unlockPause = time.Second
)

// Locked runs f while the fleet's drill lock is held; ErrLocked where somebody else
// holds it. The lock's session is as long as a drill may take and is not renewed: a
// drill that was killed keeps the next one out for twice that at most (hazard K1).
// A coordinator holds it by the session of its lease instead, so that it ends with the
// coordinator. f runs once, whatever becomes of Consul meanwhile, and its error comes back as it
// is.
func Locked(ctx context.Context, s store, effects effect.Runner, name, who, lease string, limit time.Duration, f func(ctx context.Context, session string) error) error {
	key, id := fleet.KeysOf(name).Drill(), lease
	defer func() {
		if id == "" {
			return
		}
		unlock(ctx, lease != "", func(ctx context.Context) error {
			return effects.Do(ctx, LabelUnlock, func(ctx context.Context) error {
				return consul.Patiently(ctx, nil, func(ctx context.Context) error {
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
			if id, err = s.CreateSession(ctx, "redfleet drill of "+name, limit, 0); err != nil {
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
		return fmt.Errorf("%w (%s); if it was killed, its lock ends by itself", ErrLocked, e.Value)
	}
	return f(ctx, id)
}

// locked is Locked, but for a failover that is part of the drill which holds the lock.
func (o Options) locked(ctx context.Context, f func(ctx context.Context, session string) error) error {
	if o.Drill != "" {
		e, _, err := o.Client.Get(ctx, fleet.KeysOf(o.Fleet).Drill())
		if err != nil {
			return err
		}
		if e.Session == o.Drill {
			return f(ctx, o.Drill)
		}
	}
	return Locked(ctx, o.Shared.of(o.Client, o.Group), o.Effects, o.Fleet, o.Who, o.Lease, o.limit(), f)
}

// unlock gives the lock up, also where Consul has no leader in that moment: it may lose one with
// the machine that the failover was for. A coordinator's session lives on after that, so it goes on
// until ctx ends; any other ends by itself.
func unlock(ctx context.Context, goesOn bool, try func(ctx context.Context) error) {
	for ctx.Err() == nil {
		err := try(ctx)
		if ctx.Err() != nil {
			break
		}
		if !errors.Is(err, consul.ErrOut) || !goesOn {
			return
		}
		select {
		case <-ctx.Done():
		case <-time.After(unlockPause):
		}
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), giveUpIn)
	defer cancel()
	_ = try(last) // else it ends by itself
}
