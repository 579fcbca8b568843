package switchover

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis/announce"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// announce announces a promotion to the group, since writes stay paused until most sentinels know the
// new master. It returns true if it acted and the caller should poll again immediately.
func (r *run) announce(ctx context.Context, f switchover.Facts) bool {
	ctx, cancel := context.WithTimeout(ctx, announce.PollTimeout) // do not announce stale state
	defer cancel()
	asked := switchover.Asked{Old: r.o.Master.Addr, Of: r.o.Ask}
	a := r.group.Decide(ctx, asked, f.Servers, f.Sentinels)
	label, due := map[switchover.Action]effect.Label{switchover.Follow: LabelFollow, switchover.Announce: LabelAnnounce}[a.Do]
	if !due {
		return false
	}
	err := r.o.Effects.Do(ctx, label, func(ctx context.Context) error { return r.group.Announce(ctx, asked, a) })
	if err != nil {
		r.o.Progress("%v", err) // the next poll retries, and the sentinels converge anyway
	}
	return err == nil
}

// announceToLeader announces the new master to the sentinel that got the request, before paused clients are
// rejected and query it.
func (r *run) announceToLeader(ctx context.Context, master fleet.Addr, f switchover.Facts) {
	asked := switchover.Asked{Old: r.o.Master.Addr, Of: r.o.Ask}
	from, a := switchover.AnnounceToLeader(asked, master, f.Servers, f.Sentinels)
	if a.Do != switchover.Announce {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, announceToLeaderTimeout)
	defer cancel()
	asked.Of = from
	// On failure, the sentinel still detects the promotion.
	_ = r.o.Effects.Do(ctx, LabelAnnounce, func(ctx context.Context) error { return r.group.Announce(ctx, asked, a) })
}

// announceToLeaderTimeout limits how long greet prolongs the pause.
const announceToLeaderTimeout = 100 * time.Millisecond
