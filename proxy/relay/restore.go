package relay

import (
	"github.com/redfleet/redfleet/internal/format/resp"
)

// handleLostLink handles the loss of a dedicated link and its server-side state.
func (s *session) handleLostLink(l *link) {
	if s.watch == l {
		s.watch = nil
	}
	if s.closed {
		return
	}
	for sub, on := range s.subs.links {
		if on == l {
			s.subs.links[sub] = nil
		}
	}
	s.scheduleRestore(l.Subscriptions > 0 || l.Monitors || s.Tracks == broadcast)
	_, redirected := s.subs.links[subscription{channel, "__redis__:invalidate"}]
	switch {
	case !l.ready:
	case s.Tracks == redirectedTracking, redirected, l.HasState && s.Login.In: // RESET logs out first
		// Redirected tracking relies on a client ID that no longer exists, and the state of an unknown command
		// cannot be restored. Only a disconnect makes the client start over.
		s.gaveUp = true
		s.markDirty()
	default:
		s.invalidate()
	}
}

// scheduleRestore makes the session call restore in this round, if needed is true.
func (s *session) scheduleRestore(needed bool) {
	if needed {
		s.needsRestore = true
		s.markDirty()
	}
}

// restore re-establishes lost subscriptions, MONITOR and broadcast tracking without waiting for the next command.
func (s *session) restore() {
	s.needsRestore = false
	for _, sub := range s.subs.sorted() {
		if s.subs.links[sub] != nil {
			continue
		}
		l := s.readyLink(sub.slot())
		if s.hasGap(sub, l) {
			s.gaveUp = true
			return
		}
		if l != nil {
			s.resubscribe(sub, l)
		}
	}
	if s.Monitors || s.Tracks == broadcast {
		s.needsRestore = s.needsRestore || len(s.relay.shards) == 0
		for _, sh := range s.relay.shards {
			if l := s.readyLink(sh.slot); l != nil && s.Monitors && !l.Monitors {
				l.Monitors = true
				l.sendRequired(resp.Command("MONITOR"))
			}
		}
	}
	if s.needsRestore {
		s.scheduleRetry()
	} else {
		s.subs.droppedBy = nil
	}
}

// hasGap reports whether messages can be published before a subscription is restored on l, which may be nil. Only a
// disconnect tells the client that. Publishers wait while the master changes, but not for the read port or for a link
// that one master has dropped, and keyspace events never wait: a new master expires keys immediately.
func (s *session) hasGap(sub subscription, l *link) bool {
	dropped := l != nil && l.server == s.subs.droppedBy
	return s.Reads || dropped || sub.namesKeyEvents() || s.relay.keyEvents && sub.matchesKeyEvents()
}

// readyLink returns a ready dedicated link for a slot, or sets s.needsRestore and returns nil.
func (s *session) readyLink(slot int) *link {
	if to := s.target(slot, true); to == nil || s.relay.now.Before(s.wait.retryAt) {
		s.relay.needsRefresh = true
	} else if l := s.dedicatedLink(to); l != nil && l.ready {
		return l
	}
	s.needsRestore = true
	return nil
}
