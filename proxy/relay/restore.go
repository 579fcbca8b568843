package relay

import (
	"github.com/redfleet/redfleet/internal/format/resp"
)

// lost handles the loss of a dedicated link and its server-side state.
func (s *session) lost(l *link) {
	if s.watch == l {
		s.watch = nil
	}
	if s.closed {
		return
	}
	for sub, on := range s.subscriptions {
		if on == l {
			s.subscriptions[sub] = nil
		}
	}
	s.miss(l.Subscriptions > 0 || l.Monitors || s.Tracks == broadcast)
	_, redirected := s.subscriptions[subscription{channel, "__redis__:invalidate"}]
	switch {
	case !l.ready:
	case s.Tracks == elsewhere, redirected:
		// Redirected tracking relies on a client ID that no longer exists. Only a disconnect makes
		// the client flush its cache and start over.
		s.gaveUp = true
		s.stir()
	default:
		s.invalidate()
	}
}

// miss schedules restore if so is true.
func (s *session) miss(so bool) {
	if so {
		s.lacks = true
		s.stir()
	}
}

// restore re-establishes lost subscriptions, MONITOR and broadcast tracking without waiting for the
// next command.
func (s *session) restore() {
	s.lacks = false
	for _, sub := range s.listed() {
		if s.subscriptions[sub] != nil {
			continue
		}
		if l := s.listener(sub.slot()); l != nil {
			s.resubscribe(sub, l)
		}
	}
	if s.Monitors || s.Tracks == broadcast {
		s.lacks = s.lacks || len(s.relay.shards) == 0
		for _, sh := range s.relay.shards {
			if l := s.listener(sh.slot); l != nil && s.Monitors && !l.Monitors {
				l.Monitors = true
				l.insist(resp.Command("MONITOR"))
			}
		}
	}
	if s.lacks {
		s.wait()
	}
}

// listener returns a ready dedicated link for a slot, or sets s.lacks and returns nil.
func (s *session) listener(slot int) *link {
	if to := s.target(slot, true); to == nil || s.relay.now.Before(s.rests) {
		s.relay.look = true
	} else if l := s.ownLink(to); l != nil && l.ready {
		return l
	}
	s.lacks = true
	return nil
}
