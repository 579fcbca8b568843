package switchover

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/internal/ha/switchover"
)

// proxyTimeout is how long proxies get to finish their in-flight commands.
const proxyTimeout = 300 * time.Millisecond

// holdProxies makes the proxies queue new commands and waits for those in flight. Proxies resume
// automatically on a new master; release resumes them if there is none.
//
// Safety does not depend on this: a command sent anyway is paused, rejected and resent to the new
// master. But its outcome is in doubt if the old master closes the connection first.
func (r *run) holdProxies(ctx context.Context) (release func()) {
	holding, cancel := context.WithTimeout(ctx, proxyTimeout+2*r.patience)
	defer cancel()
	writing, err := r.patient.Proxies(holding)
	if err != nil || writing == 0 {
		return func() {}
	}
	all := writing
	// The notice is repeated after each stall of the master: a proxy waits only briefly for its commands, and its hold
	// expires.
	for stalled := true; err == nil && stalled; {
		hold := switchover.Pause(r.params.DownAfter)
		if r.out.slow { // pausing it may take another fsync
			hold *= 2
		}
		stalled = false
		err = r.o.Effects.Do(holding, LabelProxies, func(ctx context.Context) error {
			return r.patient.HoldProxies(ctx, hold, all)
		})
		for began := time.Now(); err == nil && !stalled && writing > 0 && since(began) < proxyTimeout; {
			asked := time.Now()
			var now int
			if now, err = r.patient.Proxies(holding); err == nil {
				writing, stalled = now, r.wasSlow(asked)
			}
			r.sleep(time.Millisecond)
		}
	}
	if writing > 0 {
		r.o.Progress("%d of %d proxies did not stop sending to the master within %s; continuing anyway", writing, all, proxyTimeout)
	}
	return func() {
		ctx, cancel := context.WithTimeout(ctx, proxyTimeout)
		defer cancel()
		if r.out.To.Node == "" {
			_ = r.o.Effects.Do(ctx, LabelProxies, r.old.ReleaseProxies) // on failure, the hold expires
		}
	}
}
