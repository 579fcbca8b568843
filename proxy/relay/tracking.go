package relay

import (
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
)

// A server invalidates a key only if it has executed both the read and the write. When another server starts to accept
// writes for a key that a client may have cached, the relay has to flush that cache itself.

// invalidate tells the client to flush its cache, as a server does after FLUSHALL. That includes the replies that are
// on their way.
func (s *session) invalidate() {
	if s.Tracks != untracked && s.Login.Protocol == resp.V3 {
		s.pushAfter([]byte(">2\r\n$10\r\ninvalidate\r\n_\r\n"), func(r *request) bool {
			answeredByServer := r.state == answered && r.link != nil
			answeredSoon := r.state == sent && !r.link.closed && !r.is(blocks)
			return answeredByServer || answeredSoon
		})
	}
}

// pushAfter sends a push after the queued replies for which precedes is true, because a key's old value must not arrive
// after its invalidation. A merged reply may contain a value from any server.
func (s *session) pushAfter(frame []byte, precedes func(*request) bool) {
	s.markDirty()
	var last *request
	for r := s.queue.head; r != nil; r = r.next {
		if precedes(r) || r.is(merges) && s.Tracks != untracked {
			last = r
		}
	}
	if last == nil {
		s.push(frame)
	} else {
		last.trailer, s.queue.bytes = append(last.trailer, frame...), s.queue.bytes+len(frame)
	}
}

// invalidateMovedKeys flushes the clients' caches because a slot is changing its master. The old master invalidates at
// most the keys that it had, and never a cached miss. Broadcast tracking already listens to all masters.
func (r *Relay) invalidateMovedKeys() {
	for _, s := range r.allSessions() {
		if s.Tracks == tracked {
			s.invalidate()
		}
	}
}

// slotsMoved reports whether a slot has another master than before. Without an earlier map, any slot may have moved
// during a handover.
func slotsMoved(before, after *[fleet.SlotCount]*shard) bool {
	if before == nil {
		return true
	}
	for slot, sh := range before {
		if sh != nil && (after[slot] == nil || after[slot].master != sh.master) {
			return true
		}
	}
	return false
}

// applyAsk notes that a slot is migrating. From now on, its missing keys are created and read on the new master.
func (r *Relay) applyAsk(slot int) {
	if !r.migrating[slot] {
		r.migrating[slot] = true
		r.invalidateMovedKeys()
	}
}
