package discovery

import (
	"context"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/proxy/relay"
	"github.com/redfleet/redfleet/proxy/routing"
)

const (
	// maxHold caps the hold that a notice requests.
	maxHold = 5 * time.Second
	// maxClockSkew is the clock skew allowed for a notice.
	maxClockSkew = time.Hour
	// drainTimeout bounds the wait for outstanding replies after a notice.
	drainTimeout = 250 * time.Millisecond
	// listenersTimeout bounds the wait for subscribers to reach a new master, once for this proxy and
	// once for the others.
	listenersTimeout = 150 * time.Millisecond
	// registerTimeout and registerInterval are the timeout and retry interval for registering with a master.
	registerTimeout, registerInterval = 250 * time.Millisecond, time.Second
)

// switchover is a proxy's part in a switchover. The proxy registers at the master to receive the coordinator's signed
// notices, which make it hold back commands until the new master is ready.
type switchover struct {
	// registeredAt is the most recent master, and presence the proxy's registration there.
	registeredAt fleet.Addr
	presence     *redis.Presence
	lastAttempt  time.Time
	// registeredLapsing is the result of leaseLapses at that registration.
	registeredLapsing bool
	// listenersDeadline ends the wait for subscribers to reach a new master; zero once they are there.
	listenersDeadline time.Time
	// holdUntil is when the hold expires, and proxies how many proxies were notified.
	holdUntil time.Time
	proxies   int
	// seenNotices holds the timestamps of recent notices.
	seenNotices []time.Time
	// drainedMaster is the master's state after it answered all commands.
	drainedMaster routing.Server
	// resubscribeAt is when a cluster's proxies were told to move their subscribers; zero once that has begun.
	resubscribeAt time.Time
	// resubscribed means that the subscribers have moved in the current hold.
	resubscribed bool
	// pending is the hold of a cutover while it waits for pipelines to end.
	pending *pendingHold
}

// pendingHold is a hold that has not begun. until is when it expires, and cancel ends the wait for it.
type pendingHold struct {
	until  time.Time
	cancel func()
}

// updateGate sets the route's gate. master is zero if there is none.
func (w *Watcher) updateGate(ctx context.Context, master fleet.Addr) {
	now := time.Now()
	if now.Before(w.holdUntil) {
		w.speedUp(now)
	}
	if master != (fleet.Addr{}) && master != w.registeredAt {
		w.unregister()
		w.registeredAt, w.listenersDeadline = master, now.Add(w.timeout(listenersTimeout))
	}
	if w.registeredLapsing != w.leaseLapses() {
		w.unregister()
		w.lastAttempt = time.Time{}
	}
	switch {
	case master == fleet.Addr{}:
		w.route.Gate = relay.Closed
		return
	case !w.listenersDeadline.IsZero():
		if !w.awaitListeners() {
			w.speedUp(now)
			return
		}
		w.awaitProxies(ctx)
	case now.Before(w.holdUntil):
		w.route.Gate, w.route.Why = relay.Closed, ""
		return
	case w.presence == nil && now.Sub(w.lastAttempt) >= registerInterval:
		w.register(ctx)
	case w.presence != nil && !w.holdUntil.IsZero():
		w.presence.Writes(true)
	}
	w.route.Gate, w.holdUntil, w.proxies, w.drainedMaster = relay.Open, time.Time{}, 0, routing.Server{}
}

// awaitListeners moves subscribers to a new master. It returns false if the write lease must be renewed first.
func (w *Watcher) awaitListeners() bool {
	w.route.Gate = relay.Listening
	w.relay.SetRoute(w.route)
	if !w.relay.AwaitListeners(min(time.Until(w.listenersDeadline), time.Until(w.route.Until))) &&
		time.Now().Before(w.listenersDeadline) {
		return false
	}
	w.listenersDeadline = time.Time{}
	return true
}

// awaitProxies registers at a new master, and waits until the other proxies have moved their subscribers too.
func (w *Watcher) awaitProxies(ctx context.Context) {
	if w.register(ctx); w.proxies < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, w.timeout(listenersTimeout))
	defer cancel()
	server := w.network().Server(w.registeredAt, w.password)
	defer server.Close()
	for n, err := server.Proxies(ctx); err == nil && n < w.proxies; n, err = server.Proxies(ctx) {
		time.Sleep(time.Millisecond)
	}
}

func (w *Watcher) register(ctx context.Context) {
	trying, cancel := context.WithTimeout(ctx, w.timeout(registerTimeout))
	defer cancel()
	attend := w.network().Attend
	w.registeredLapsing = w.leaseLapses()
	if w.registeredLapsing {
		attend = w.network().AttendLapsing
	}
	p, err := attend(trying, w.registeredAt, w.password)
	w.presence = p
	w.lastAttempt = time.Now()
	if err != nil {
		w.Log.WithError(err).Debug("cannot subscribe to switchover notifications")
		return
	}
	w.tasks.Go(func() {
		for ended := false; !ended; {
			hold, err := p.Next()
			ended = err != nil
			w.post(ctx, func() {
				if w.presence == p {
					w.handleNotice(ctx, hold, err)
				}
			})
		}
	})
}

// leaseLapses reports whether the proxy can read every responding sentinel's view of the master, as routing needs to let
// the lease lapse.
func (w *Watcher) leaseLapses() bool {
	return len(w.group.Sentinels) > 0 && !slices.ContainsFunc(w.pollers, func(po *poller) bool {
		return po.latest.master != (fleet.Addr{}) && po.latest.entry.DownAfter == 0
	})
}

func (w *Watcher) unregister() {
	if w.presence != nil {
		w.presence.Close()
	}
	w.presence = nil
}

// handleNotice handles a notice, or a lost connection, which is the first sign of a crash.
func (w *Watcher) handleNotice(ctx context.Context, hold redis.Hold, err error) {
	now := time.Now()
	if err == nil && hold.Sample > 0 {
		w.answerSampleRequest(ctx, hold, w.registeredAt)
		return
	}
	if passwords, _ := w.keys.all(); err == nil && !w.verifyNotice(hold, now, passwords) {
		return
	}
	switch w.speedUp(now); {
	case err != nil:
		w.unregister()
		w.lastAttempt = time.Time{}
	case hold.Step != "":
		if w.isCluster() {
			w.applyHoldStep(ctx, hold, now)
		}
	case hold.For <= 0:
		if w.pending != nil {
			w.pending.until = now
			w.pending.cancel()
		}
		if !w.holdUntil.IsZero() {
			w.holdUntil = now
		}
	case relay.CuttingOver(w.group.Cutover): // the clients will be disconnected
		w.proxies = hold.Proxies
		w.holdAfterPipelines(ctx, now.Add(min(hold.For, w.timeout(maxHold))))
	case !w.isCluster():
		w.proxies = hold.Proxies
		w.beginHold(ctx, now.Add(min(hold.For, w.timeout(maxHold))))
	}
}

// beginHold holds all new commands, and signals when the others have been answered.
func (w *Watcher) beginHold(ctx context.Context, until time.Time) {
	if now := time.Now(); w.isCluster() {
		w.applyHoldStep(ctx, redis.Hold{Step: redis.HoldBegin, Slots: fleet.AllSlots(), For: until.Sub(now)}, now)
		return
	}
	w.holdUntil, w.route.Gate = until, relay.Closed
	w.relay.SetRoute(w.route)
	if w.relay.AwaitDrained(w.timeout(drainTimeout)) {
		w.confirmDrained(ctx)
	}
}

// holdAfterPipelines begins or extends a hold once no client is in the middle of a pipeline. It waits in the
// background, because the pipelines need the write lease to be renewed.
func (w *Watcher) holdAfterPipelines(ctx context.Context, until time.Time) {
	if w.pending != nil {
		w.pending.until = until
		return
	}
	waiting, cancel := context.WithCancel(ctx)
	w.pending = &pendingHold{until, cancel}
	w.relay.HoldPipelines(true)
	w.tasks.Go(func() {
		defer cancel()
		w.relay.AwaitPipelines(waiting)
		w.post(ctx, func() {
			if now := time.Now(); now.Before(w.pending.until) && w.presence != nil {
				w.speedUp(now)
				w.beginHold(ctx, w.pending.until)
			}
			w.pending = nil
			w.relay.HoldPipelines(false)
		})
	})
}

// verifyNotice reports whether a notice is signed with one of the passwords and is not a replay.
func (w *Watcher) verifyNotice(hold redis.Hold, now time.Time, passwords []string) bool {
	stale := func(at time.Time) bool { return now.Sub(at).Abs() > maxClockSkew }
	if stale(hold.At) || slices.ContainsFunc(w.seenNotices, hold.At.Equal) ||
		!slices.ContainsFunc(passwords, hold.SignedWith) {
		return false
	}
	w.seenNotices = append(slices.DeleteFunc(w.seenNotices, stale), hold.At)
	return true
}

// confirmDrained records the master's offset after this proxy's last write, and signals that writes have stopped.
func (w *Watcher) confirmDrained(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, w.timeout(registerTimeout))
	defer cancel()
	server := w.network().Server(w.registeredAt, w.password)
	defer server.Close()
	if in, _, err := server.ObserveRole(ctx); err == nil {
		w.drainedMaster = serverOf(in)
		w.drainedMaster.SentAt = time.Now()
	}
	w.presence.Writes(false)
}

// freshViewsTimeout is how long moving the subscribers waits for all slot maps. After that, one current map is enough.
const freshViewsTimeout = 250 * time.Millisecond

// updateClusterHold keeps the proxy registered at one server of a cluster, and advances a hold. Notices reach every
// server, so the proxy stays where it is for as long as that server is a member and answers.
func (w *Watcher) updateClusterHold(ctx context.Context, f routing.Facts, views []routing.View) {
	var usable []fleet.Addr
	for _, s := range f.Servers {
		if !s.SentAt.IsZero() && s.Error == "" && slices.Contains(w.slotMap.members, s.Addr) {
			usable = append(usable, s.Addr)
		}
	}
	if i := slices.Index(usable, w.registeredAt); len(usable) > 0 && (i < 0 || w.presence == nil) {
		if w.unregister(); i < 0 || f.Now.Sub(w.lastAttempt) >= registerInterval {
			w.registeredAt = usable[(i+1)%len(usable)]
			if w.register(ctx); w.presence != nil && len(w.route.HeldSlots) > 0 && !w.resubscribed {
				w.presence.Writes(false)
			}
		}
	}
	if len(w.route.HeldSlots) == 0 {
		return
	}
	w.speedUp(f.Now)
	stale := func(v routing.View) bool { return v.Error == "" && v.SentAt.Before(w.resubscribeAt) }
	fresh := func(v routing.View) bool { return v.Error == "" && !stale(v) }
	switch {
	case !f.Now.Before(w.holdUntil):
		w.endHold()
	case w.resubscribeAt.IsZero(), !slices.ContainsFunc(views, fresh):
	case !slices.ContainsFunc(views, stale) || f.Now.Sub(w.resubscribeAt) >= freshViewsTimeout:
		w.resubscribeAt = time.Time{}
		w.relay.SetRoute(w.route)
		w.moveSubscribers(ctx)
	}
}

// applyHoldStep carries out a step of a hold.
func (w *Watcher) applyHoldStep(ctx context.Context, hold redis.Hold, now time.Time) {
	limit := min(hold.For, w.timeout(maxHold))
	until := now.Add(limit)
	switch {
	case hold.Step == redis.HoldBegin:
		w.route.HeldSlots = hold.Slots
		w.holdUntil = until
		w.resubscribeAt = time.Time{}
		w.resubscribed = false
		w.relay.SetRoute(w.route)
		w.drainHeldSlots(ctx, limit/4) // the coordinator waits for a third of the limit
	case len(w.route.HeldSlots) == 0: // the hold has expired, or began before the proxy registered
	case hold.Step == redis.HoldResubscribe:
		w.holdUntil, w.resubscribeAt = until, now
	case hold.Step == redis.HoldEnd:
		w.endHold()
		w.relay.SetRoute(w.route)
	}
	w.Log.Debugf("hold of slots %s: %s", hold.Slots.Brief(), hold.Step)
}

// drainHeldSlots waits for the commands that were sent before the hold, then signals the coordinator. It waits in the
// background, because the write leases of all shards would expire meanwhile.
func (w *Watcher) drainHeldSlots(ctx context.Context, limit time.Duration) {
	hold := w.holdUntil
	w.tasks.Go(func() {
		w.relay.AwaitHeldDrained(limit)
		w.post(ctx, func() {
			if w.holdUntil.Equal(hold) && w.presence != nil {
				w.presence.Writes(false)
			}
		})
	})
}

// moveSubscribers moves the subscribers in the background, then signals the coordinator.
func (w *Watcher) moveSubscribers(ctx context.Context) {
	hold, limit := w.holdUntil, time.Until(w.holdUntil)/2 // the coordinator waits for two thirds of the hold
	w.tasks.Go(func() {
		if !w.relay.AwaitSubscribers(limit) && ctx.Err() == nil {
			w.Log.Warnf("subscribers did not reach the new master within %s and may miss messages", limit.Round(time.Second/10))
		}
		w.post(ctx, func() {
			if !w.holdUntil.Equal(hold) {
				return
			}
			w.resubscribed = true
			if w.presence != nil {
				w.presence.Writes(true)
			}
		})
	})
}

func (w *Watcher) endHold() {
	w.route.HeldSlots, w.holdUntil, w.resubscribeAt = nil, time.Time{}, time.Time{}
	if w.presence != nil {
		w.presence.Writes(true)
	}
}
