package relay

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/format/resp"
)

// AwaitDrained waits until the masters have answered all non-blocking commands. In a synchronous group it also cancels the
// blocked ones that consume data: another proxy's last write could serve one too late for the old master to confirm it.
func (r *Relay) AwaitDrained(limit time.Duration) bool {
	return r.await(limit, func() bool {
		drained := true
		for _, l := range r.links.all() {
			awaitsMaster := !l.key.reads && l.busy()
			mayBlockOnWrite := l.confirms() && l.head != nil && !l.head.is(repeatable)
			if awaitsMaster || mayBlockOnWrite && l.cancelBlocked() {
				drained = false
			}
		}
		return drained
	})
}

// AwaitListeners waits until all subscribers and stream readers are on the route's master and the
// scripts are loaded there.
func (r *Relay) AwaitListeners(limit time.Duration) bool {
	return r.await(limit, func() bool {
		if len(r.work.sessions) > 0 || r.links.connecting > 0 ||
			slices.ContainsFunc(r.allSessions(), (*session).missesMessages) {
			return false
		}
		return r.preloadScripts()
	})
}

// missesMessages reports whether the session would currently miss a message or stream entry.
func (s *session) missesMessages() bool {
	if s.Reads {
		return false
	}
	for r := s.queue.head; r != nil; r = r.next {
		unsent := r.state == waiting || r.state == refused
		if r.is(listens) && (unsent || r.state == sent && !r.link.retiredAt.IsZero()) {
			return true
		}
	}
	return s.needsRestore ||
		slices.ContainsFunc(s.links, func(l *link) bool { return l.head != nil && l.head.is(subscribes) })
}

// During a switchover or slot migration in a cluster, every proxy holds the commands that could publish to
// subscribers that have to move. Sharded channels move with their slots. All other subscriptions
// are on the master of slot 0, which also receives PUBLISH.

// mustHold reports whether a request has to wait for the end of a hold.
func (s *session) mustHold(r *request) bool {
	slots := s.relay.route.HeldSlots
	switch {
	case len(slots) == 0, r.is(listens | pinned), s.Reads && !r.is(publishes):
		return false
	case r.slot == anySlot && r.is(publishes), r.slot != anySlot && slots.Has(r.slot):
		return true
	}
	return r.is(publishes|scripted|runsTransaction) && slots.Has(0) // any command that can publish, from any shard
}

// AwaitHeldDrained waits until the servers have answered the commands that were sent before the hold, and that it would
// now stop.
func (r *Relay) AwaitHeldDrained(limit time.Duration) bool {
	return r.await(limit, func() bool {
		return !slices.ContainsFunc(r.links.all(), func(l *link) bool {
			for open := l.head; open != nil; open = open.nextOnLink {
				if open.session != nil && !open.is(blocks) && open.session.mustHold(open) {
					return true
				}
			}
			return false
		})
	})
}

// AwaitSubscribers moves the subscribers of the held slots to the route's masters, and waits until they are there.
func (r *Relay) AwaitSubscribers(limit time.Duration) bool {
	r.post(func() {
		for _, s := range r.allSessions() {
			s.moveToFirstSlot()
		}
	})
	return r.await(limit, func() bool {
		return len(r.work.sessions) == 0 && !slices.ContainsFunc(r.allSessions(), (*session).resubscribing)
	})
}

// resubscribing reports whether the session would miss a message that is published now.
func (s *session) resubscribing() bool {
	for sub, l := range s.subs.links {
		if sub.Kind == shardChannel && s.relay.route.HeldSlots.Has(sub.slot()) && s.misplaced(sub, l) {
			return true
		}
	}
	return s.missesMessages()
}

func (s *session) misplaced(sub subscription, l *link) bool {
	return !s.Reads && l != nil && l.server != s.target(sub.slot(), true)
}

// moveToFirstSlot ends the subscriptions to channels and patterns that are not at the master of slot 0. Each is
// restored there when its old server has confirmed the end, which comes after the last message.
func (s *session) moveToFirstSlot() {
	if !s.relay.route.HeldSlots.Has(0) {
		return
	}
	for sub, l := range s.subs.links {
		if sub.Kind == shardChannel || !s.misplaced(sub, l) || !l.usable() {
			continue
		}
		command := "UNSUBSCRIBE"
		if sub.Kind == pattern {
			command = "PUNSUBSCRIBE"
		}
		r := l.sendInternal(resp.Command(command, sub.Name))
		r.flags, r.finish = subscribes, func(reply []byte) []byte {
			if s.detach(sub, l); resp.Failed(reply) { // the user may not unsubscribe
				l.close()
			}
			return nil
		}
	}
}

// drainMessages keeps a link that is about to end busy until the messages that its server has queued have arrived.
// Any reply suffices, even NOPERM.
func (l *link) drainMessages() {
	if l.Subscriptions > 0 && l.usable() {
		l.sendInternal(resp.Command("UNSUBSCRIBE", "__redfleet__:drain")).flags = subscribes
	}
}
