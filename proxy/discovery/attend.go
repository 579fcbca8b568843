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
	// longestHold caps the hold that a notice requests.
	longestHold = 5 * time.Second
	// clocksDiffer is the clock skew allowed for a notice.
	clocksDiffer = time.Hour
	// quietIn bounds the wait for outstanding replies after a notice.
	quietIn = 250 * time.Millisecond
	// listenersIn bounds the wait for subscribers to reach a new master, once for this proxy and
	// once for the others.
	listenersIn = 150 * time.Millisecond
	// attendIn and attendAgain are the timeout and retry interval for registering with a master.
	attendIn, attendAgain = 250 * time.Millisecond, time.Second
)

// attendance is a proxy's switchover state.
type attendance struct {
	// at is the most recent master, and presence the proxy's registration there.
	at       fleet.Addr
	presence *redis.Presence
	tried    time.Time
	// listenBy ends the wait for subscribers to reach a new master; zero once they are there.
	listenBy time.Time
	// held is when the hold expires, and proxies how many proxies were notified.
	held    time.Time
	proxies int
	// heard holds the timestamps of recent notices.
	heard []time.Time
	// last is the master's state after it answered all commands.
	last routing.Server
	// resubscribeAt is when a cluster's proxies were told to move their subscribers; zero once that has begun.
	resubscribeAt time.Time
	// resubscribed means that the subscribers have moved in the current hold.
	resubscribed bool
}

// attend sets the route's gate. master is zero if there is none.
func (w *Watcher) attend(ctx context.Context, master fleet.Addr) {
	now := time.Now()
	if now.Before(w.held) {
		w.hurry(now)
	}
	if master != (fleet.Addr{}) && master != w.at {
		w.absent()
		w.at, w.listenBy = master, now.Add(w.limit(listenersIn))
	}
	switch {
	case master == fleet.Addr{}:
		w.route.Gate = relay.Closed
		return
	case !w.listenBy.IsZero():
		if !w.awaitListeners() {
			w.hurry(now)
			return
		}
		w.awaitProxies(ctx)
	case now.Before(w.held):
		w.route.Gate, w.route.Why = relay.Closed, ""
		return
	case w.presence == nil && now.Sub(w.tried) >= attendAgain:
		w.present(ctx)
	case w.presence != nil && !w.held.IsZero():
		w.presence.Writes(true)
	}
	w.route.Gate, w.held, w.proxies, w.last = relay.Open, time.Time{}, 0, routing.Server{}
}

// awaitListeners moves subscribers to a new master. It returns false if the write lease must be renewed first.
func (w *Watcher) awaitListeners() bool {
	w.route.Gate = relay.Listening
	w.relay.Follow(w.route)
	if !w.relay.AwaitListeners(min(time.Until(w.listenBy), time.Until(w.route.Until))) && time.Now().Before(w.listenBy) {
		return false
	}
	w.listenBy = time.Time{}
	return true
}

// awaitProxies registers at a new master, and waits until the other proxies have moved their subscribers too.
func (w *Watcher) awaitProxies(ctx context.Context) {
	if w.present(ctx); w.proxies < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, w.limit(listenersIn))
	defer cancel()
	server := w.network().Server(w.at, w.password)
	defer server.Close()
	for n, err := server.Proxies(ctx); err == nil && n < w.proxies; n, err = server.Proxies(ctx) {
		time.Sleep(time.Millisecond)
	}
}

func (w *Watcher) present(ctx context.Context) {
	trying, cancel := context.WithTimeout(ctx, w.limit(attendIn))
	defer cancel()
	p, err := w.network().Attend(trying, w.at, w.password)
	if w.presence, w.tried = p, time.Now(); err != nil {
		w.Log.WithError(err).Debug("cannot subscribe to switchover notifications")
		return
	}
	w.tasks.Go(func() {
		for ended := false; !ended; {
			hold, err := p.Next()
			ended = err != nil
			w.tell(ctx, func() {
				if w.presence == p {
					w.hear(ctx, hold, err)
				}
			})
		}
	})
}

func (w *Watcher) absent() {
	if w.presence != nil {
		w.presence.Close()
	}
	w.presence = nil
}

// hear handles a notice, or a lost connection, which is the first sign of a crash.
func (w *Watcher) hear(ctx context.Context, hold redis.Hold, err error) {
	now := time.Now()
	if err == nil && !w.believes(hold, now) {
		return
	}
	switch w.hurry(now); {
	case err != nil:
		w.absent()
		w.tried = time.Time{}
	case w.cluster():
		w.followHold(hold, now)
	case hold.For <= 0 && !w.held.IsZero():
		w.held = now
	case hold.For > 0:
		w.held, w.proxies, w.route.Gate = now.Add(min(hold.For, w.limit(longestHold))), hold.Proxies, relay.Closed
		w.relay.Follow(w.route)
		if w.relay.AwaitQuiet(w.limit(quietIn)) {
			w.letGo(ctx)
		}
	}
}

// believes reports whether a notice is signed with the group or proxy password and is not a replay.
func (w *Watcher) believes(hold redis.Hold, now time.Time) bool {
	passwords, _ := w.keys.all()
	stale := func(at time.Time) bool { return now.Sub(at).Abs() > clocksDiffer }
	if stale(hold.At) || slices.ContainsFunc(w.heard, hold.At.Equal) || !slices.ContainsFunc(passwords, hold.SignedWith) {
		return false
	}
	w.heard = append(slices.DeleteFunc(w.heard, stale), hold.At)
	return true
}

// letGo records the master's offset after this proxy's last write, and signals that writes have
// stopped.
func (w *Watcher) letGo(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, w.limit(attendIn))
	defer cancel()
	server := w.network().Server(w.at, w.password)
	defer server.Close()
	if in, _, err := server.Standing(ctx); err == nil {
		w.last = standingOf(in)
		w.last.Asked = time.Now()
	}
	w.presence.Writes(false)
}
