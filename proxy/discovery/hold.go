package discovery

import (
	"context"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/proxy/routing"
)

// freshViewsIn is how long moving the subscribers waits for all slot maps. After that, one current map is enough.
const freshViewsIn = 250 * time.Millisecond

// attendCluster keeps the proxy registered at one server of a cluster, and advances a hold. Notices reach every
// server, so the proxy stays where it is for as long as that server is a member and answers.
func (w *Watcher) attendCluster(ctx context.Context, f routing.Facts, views []routing.View) {
	var usable []fleet.Addr
	for _, s := range f.Servers {
		if !s.Asked.IsZero() && s.Error == "" && slices.Contains(w.members, s.Addr) {
			usable = append(usable, s.Addr)
		}
	}
	if i := slices.Index(usable, w.at); len(usable) > 0 && (i < 0 || w.presence == nil) {
		if w.absent(); i < 0 || f.Now.Sub(w.tried) >= attendAgain {
			w.at = usable[(i+1)%len(usable)]
			if w.present(ctx); w.presence != nil && len(w.route.Held) > 0 && !w.resubscribed {
				w.presence.Writes(false)
			}
		}
	}
	if len(w.route.Held) == 0 {
		return
	}
	w.hurry(f.Now)
	stale := func(v routing.View) bool { return v.Error == "" && v.Asked.Before(w.resubscribeAt) }
	fresh := func(v routing.View) bool { return v.Error == "" && !stale(v) }
	switch {
	case !f.Now.Before(w.held):
		w.endHold()
	case w.resubscribeAt.IsZero(), !slices.ContainsFunc(views, fresh):
	case !slices.ContainsFunc(views, stale) || f.Now.Sub(w.resubscribeAt) >= freshViewsIn:
		w.resubscribeAt = time.Time{}
		w.relay.Follow(w.route)
		w.moveSubscribers(ctx)
	}
}

// followHold carries out a step of a hold.
func (w *Watcher) followHold(hold redis.Hold, now time.Time) {
	limit := min(hold.For, w.limit(longestHold))
	until := now.Add(limit)
	switch {
	case hold.Step == redis.HoldBegin:
		w.route.Held, w.held, w.resubscribeAt, w.resubscribed = hold.Slots, until, time.Time{}, false
		w.relay.Follow(w.route)
		w.relay.AwaitHeld(limit / 4) // the coordinator waits for a third
		w.presence.Writes(false)
	case len(w.route.Held) == 0: // it has expired, or began before the proxy registered
	case hold.Step == redis.HoldResubscribe:
		w.held, w.resubscribeAt = until, now
	case hold.Step == redis.HoldEnd:
		w.endHold()
		w.relay.Follow(w.route)
	}
	w.Log.Debugf("hold of slots %s: %s", hold.Slots.Brief(), hold.Step)
}

// moveSubscribers moves the subscribers in the background, then signals the coordinator.
func (w *Watcher) moveSubscribers(ctx context.Context) {
	hold, limit := w.held, time.Until(w.held)/2 // the coordinator waits for two thirds
	w.tasks.Go(func() {
		if !w.relay.AwaitSubscribers(limit) && ctx.Err() == nil {
			w.Log.Warnf("subscribers did not reach the new master within %s and may miss messages", limit.Round(time.Second/10))
		}
		w.tell(ctx, func() {
			if !w.held.Equal(hold) {
				return
			}
			if w.resubscribed = true; w.presence != nil {
				w.presence.Writes(true)
			}
		})
	})
}

func (w *Watcher) endHold() {
	w.route.Held, w.held, w.resubscribeAt = nil, time.Time{}, time.Time{}
	if w.presence != nil {
		w.presence.Writes(true)
	}
}
