package switchover

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/herald"
	"github.com/redfleet/redfleet/internal/switchover"
)

// spread has the group hear of a promotion at once: the old master's writes are held until
// most sentinels name the new one. It tells whether it did anything, so that the next look
// comes without a pause.
func (r *run) spread(ctx context.Context, f switchover.Facts) bool {
	ctx, cancel := context.WithTimeout(ctx, herald.LookIn) // what is older than a look is not told any more
	defer cancel()
	asked := switchover.Asked{Old: r.o.Master.Addr, Of: r.o.Ask}
	w := r.eyes.Decide(ctx, asked, f.Servers, f.Sentinels)
	var err error
	switch w.Do {
	case switchover.Follow:
		err = r.o.Effects.Do(ctx, LabelFollow, func(ctx context.Context) error { return r.eyes.Repoint(ctx, w) })
	case switchover.Tell:
		err = r.o.Effects.Do(ctx, LabelTell, func(ctx context.Context) error { return r.eyes.TellSentinels(ctx, asked, w) })
	default:
		return false
	}
	if err != nil {
		r.o.Tell("%v", err) // the next look says what is left to be done, and the sentinels do it by themselves
	}
	return err == nil
}

// greet has the asked sentinel name the new master before the held writes are refused, and their clients ask it.
func (r *run) greet(ctx context.Context, master fleet.Addr, f switchover.Facts) {
	asked := switchover.Asked{Old: r.o.Master.Addr, Of: r.o.Ask}
	from, w := switchover.Greet(asked, master, f.Servers, f.Sentinels)
	if w.Do != switchover.Tell {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, greetIn)
	defer cancel()
	asked.Of = from
	// Without it the sentinel sees the promotion by itself.
	_ = r.o.Effects.Do(ctx, LabelTell, func(ctx context.Context) error { return r.eyes.TellSentinels(ctx, asked, w) })
}

// greetIn is how much longer the writes are held for that at most.
const greetIn = 100 * time.Millisecond
