package switchover

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/internal/switchover"
)

// proxiesIn is how long the proxies may take until the master has answered all that they had sent.
const proxiesIn = 300 * time.Millisecond

// holdProxies has new commands wait in the proxies, and waits until none has one open. They go on by themselves once
// there is another master; the function that is returned has them go on where there is not.
//
// A failover needs none of this to be safe: what a proxy sends all the same is held by the master, refused, and
// sent to the new one. But a connection that the old master ends in the middle of that leaves commands in doubt.
func (r *run) holdProxies(ctx context.Context) (release func()) {
	holding, cancel := context.WithTimeout(ctx, proxiesIn)
	defer cancel()
	writing, err := r.old.Proxies(holding)
	if err != nil || writing == 0 {
		return func() {}
	}
	all := writing
	err = r.o.Effects.Do(holding, LabelProxies, func(ctx context.Context) error {
		return r.old.HoldProxies(ctx, switchover.Pause(r.course.DownAfter), all)
	})
	for ; err == nil && writing > 0; r.rest(time.Millisecond) {
		var now int
		if now, err = r.old.Proxies(holding); err == nil {
			writing = now
		}
	}
	if writing > 0 {
		r.o.Tell("%d of %d proxies have not let go of the master within %s; going on without their word", writing, all, proxiesIn)
	}
	return func() {
		ctx, cancel := context.WithTimeout(ctx, proxiesIn)
		defer cancel()
		if r.out.To.Node == "" {
			_ = r.o.Effects.Do(ctx, LabelProxies, r.old.ReleaseProxies) // else they go on when their time is over
		}
	}
}
