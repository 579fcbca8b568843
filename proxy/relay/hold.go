package relay

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/format/resp"
)

// During a planned change of a slot's master, every proxy holds the commands that could publish to
// subscribers that have to move. Sharded channels move with their slots. All other subscriptions
// are on the master of slot 0, which also receives PUBLISH.

// held reports whether a request has to wait for the end of a hold.
func (s *session) held(r *request) bool {
	slots := s.relay.route.Held
	switch {
	case len(slots) == 0, r.is(listens | pinned), s.Reads && !r.is(publishes):
		return false
	case r.slot == anySlot && r.is(publishes), r.slot != anySlot && slots.Has(r.slot):
		return true
	}
	return r.is(publishes|scripted|executes) && slots.Has(0) // all that can publish, from any shard
}

// AwaitHeld waits until the servers have answered the commands of the held kinds that were sent before the hold.
func (r *Relay) AwaitHeld(limit time.Duration) bool {
	return r.await(limit, func() bool {
		return !slices.ContainsFunc(all[*link](&r.links), func(l *link) bool {
			for open := l.head; open != nil; open = open.behind {
				if open.session != nil && !open.is(blocks) && open.session.held(open) {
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
		for _, s := range all[*session](&r.sessions) {
			s.followFirstSlot()
		}
	})
	return r.await(limit, func() bool {
		return len(r.stirred) == 0 && !slices.ContainsFunc(all[*session](&r.sessions), (*session).resubscribing)
	})
}

// resubscribing reports whether the session would miss a message that is published now.
func (s *session) resubscribing() bool {
	for sub, l := range s.subscriptions {
		if sub.Kind == shardChannel && s.relay.route.Held.Has(sub.slot()) && s.misplaced(sub, l) {
			return true
		}
	}
	return s.deaf()
}

func (s *session) misplaced(sub subscription, l *link) bool {
	return !s.Reads && l != nil && l.server != s.target(sub.slot(), true)
}

// followFirstSlot ends the subscriptions to channels and patterns that are not at the master of slot 0. Each is
// restored there when its old server has confirmed the end, which comes after the last message.
func (s *session) followFirstSlot() {
	if !s.relay.route.Held.Has(0) {
		return
	}
	for sub, l := range s.subscriptions {
		if sub.Kind == shardChannel || !s.misplaced(sub, l) || !l.usable() {
			continue
		}
		command := "UNSUBSCRIBE"
		if sub.Kind == pattern {
			command = "PUNSUBSCRIBE"
		}
		r := l.tell(resp.Command(command, sub.Name))
		r.flags, r.finish = subscribes, func(reply []byte) []byte {
			if s.detach(sub, l); resp.Failed(reply) { // the user may not unsubscribe
				l.close()
			}
			return nil
		}
	}
}

// drainMessages keeps a link that is about to end busy until the messages that its server has queued have arrived.
// Any reply will do, also NOPERM.
func (l *link) drainMessages() {
	if l.Subscriptions > 0 && l.usable() {
		l.tell(resp.Command("UNSUBSCRIBE", "__redfleet__:drain")).flags = subscribes
	}
}
