package watch

import (
	"context"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/proxy/lead"
	"github.com/redfleet/redfleet/internal/redis"
)

const (
	// freshViewsIn is how long moving the subscribers waits for a server that is slow to report its slot map.
	freshViewsIn = 250 * time.Millisecond
	// subscribersIn is how long publishers wait for this proxy's subscribers to reach a shard's new master.
	subscribersIn = 1500 * time.Millisecond
)

// attendCluster keeps the proxy registered at one server of a cluster, and advances a hold. Notices reach every
// server, so the proxy stays where it is for as long as that server is a member and answers.
func (w *Watcher) attendCluster(ctx context.Context, f lead.Facts, views []lead.View) {
	var usable []fleet.Addr
	for _, s := range f.Servers {
		if !s.Asked.IsZero() && s.Error == "" && slices.Contains(w.members, s.Addr) {
			usable = append(usable, s.Addr)
		}
	}
	if i := slices.Index(usable, w.at); len(usable) > 0 && (i < 0 || w.presence == nil) {
		if w.absent(); i < 0 || f.Now.Sub(w.tried) >= attendAgain {
			w.at = usable[(i+1)%len(usable)]
			w.present(ctx)
		}
	}
	if len(w.route.Held) == 0 {
		return
	}
	w.hurry(f.Now)
	stale := func(v lead.View) bool { return v.Error == "" && v.Asked.Before(w.resubscribeAt) }
	switch {
	case !f.Now.Before(w.held):
		w.endHold()
	case w.resubscribeAt.IsZero():
	case !slices.ContainsFunc(views, stale) || f.Now.Sub(w.resubscribeAt) >= freshViewsIn:
		w.resubscribeAt = time.Time{}
		w.relay.Follow(w.route)
		w.moveSubscribers(ctx)
	}
}

// followHold carries out a step of a hold.
func (w *Watcher) followHold(hold redis.Hold, now time.Time) {
	until := now.Add(min(hold.For, longestHold))
	switch {
	case hold.Step == redis.HoldBegin:
		w.route.Held, w.held, w.resubscribeAt = hold.Slots, until, time.Time{}
		w.relay.Follow(w.route)
		w.relay.AwaitHeld(quietIn)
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
	hold := w.held
	w.tasks.Go(func() {
		if !w.relay.AwaitSubscribers(subscribersIn) && ctx.Err() == nil {
			w.Log.Warnf("subscribers did not reach the new master within %s and may miss messages", subscribersIn)
		}
		w.tell(ctx, func() {
			if w.presence != nil && w.held.Equal(hold) {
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
