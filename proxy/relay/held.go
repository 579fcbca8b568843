package relay

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/format/resp"
)

// maxHeldBytes limits the held replies of a group. Beyond it the relay stops reading, so replies stay in the server.
const maxHeldBytes = 16 << 20

// heldReplies has the replies of a link that wait for the barrier. Their requests still count as unanswered, so if the link
// closes they are in doubt like any other.
type heldReplies struct {
	data    []byte
	replies []heldReply
	// paused is set while the link is not read because of maxHeldBytes.
	paused bool
}

type heldReply struct {
	size int
	// round is the first round of the barrier that starts after the reply's arrival.
	round     uint64
	arrivedAt time.Time
}

// confirms reports whether the link's replies need the barrier.
func (l *link) confirms() bool { return l.relay.synchronous && l.servesWritePort() }

// servesWritePort reports whether the link carries the commands of clients that are logged in at the write port.
func (l *link) servesWritePort() bool {
	return l.ready && l.key.login.In && !l.key.reads && l.key.lane != barrierLane
}

// mustHold reports whether a reply can show data, or follows one that does. Reads wait too: they can show a write that may
// still be lost, or come from a master that has been replaced.
func (l *link) mustHold(reply []byte) bool {
	switch r := l.head; {
	case len(l.held.replies) > 0:
		return true
	case !l.confirms(), r == nil, r.session == nil, r.is(subscribes):
		return false
	case resp.Failed(reply):
		return !bytes.HasPrefix(reply[1:], []byte(readOnly)) && !(r.is(blocks) && bytes.HasPrefix(reply, []byte("-UNBLOCKED")))
	}
	return true
}

func (l *link) hold(reply []byte) {
	b := l.relay.barrierOf(l.server)
	round := b.round + 1
	if n := len(l.held.replies); n == 0 {
		b.links = append(b.links, l)
	} else if l.isPush(reply) { // it only keeps its place, or a steady stream would start rounds for ever
		round = l.held.replies[n-1].round
	}
	l.held.data = append(l.held.data, reply...)
	l.held.replies = append(l.held.replies, heldReply{len(reply), round, l.relay.now})
	l.relay.stats.HeldReplies++
	l.relay.heldBytes += len(reply)
}

// isPush reports whether a frame is certain to answer no command.
func (l *link) isPush(frame []byte) bool {
	monitored := l.Monitors && frame[0] == '+' && '0' <= frame[1] && frame[1] <= '9'
	if frame[0] == '>' || monitored {
		return true
	}
	return l.Subscriptions > 0 && l.key.login.Protocol == resp.V2 && strings.HasSuffix(resp.First(frame), "message")
}

// release handles the replies that arrived before a round began.
func (l *link) release(round uint64) {
	r, h, congested := l.relay, &l.held, l.congested()
	count, size := 0, 0
	for ; !l.closed && count < len(h.replies) && h.replies[count].round <= round; count++ {
		reply := h.replies[count]
		r.stats.Confirmation.observe(r.now.Sub(reply.arrivedAt))
		l.handleReply(h.data[size : size+reply.size])
		size += reply.size
	}
	if !l.closed {
		l.dropHeld(count, size)
		l.markDirty()
	}
	r.work.changed = r.work.changed || congested
}

// dropHeld removes the first count replies, which have size bytes.
func (l *link) dropHeld(count, size int) {
	h := &l.held
	l.relay.stats.HeldReplies -= count
	l.relay.heldBytes -= size
	h.data, h.replies = slices.Delete(h.data, 0, size), slices.Delete(h.replies, 0, count)
	if len(h.data) == 0 && (cap(h.data) > chunkSize || l.owner != nil) {
		h.data, h.replies = nil, nil
	}
}

// pauseIfFull stops reading the link while too many bytes are held, and reports whether it is paused.
func (l *link) pauseIfFull() bool {
	if r := l.relay; r.heldBytes >= maxHeldBytes && l.confirms() && !l.held.paused && !l.closed {
		l.held.paused, r.pausedLinks = true, append(r.pausedLinks, l)
		l.markDirty()
	}
	return l.held.paused
}

// resumeLinks reads the paused links again, oldest first, as far as there is space.
func (r *Relay) resumeLinks() {
	for len(r.pausedLinks) > 0 && r.heldBytes < maxHeldBytes {
		l := r.pausedLinks[0]
		r.pausedLinks, l.held.paused = r.pausedLinks[1:], false
		if !l.closed {
			l.markDirty()
			l.read()
		}
	}
}
