package relay

import (
	"container/list"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/proxy/poll"
)

// link is a server connection, shared by sessions with the same login or dedicated to one session.
type link struct {
	relay   *Relay
	element *list.Element
	key     linkKey
	// server equals key.server. owner is nil for a shared link.
	server *server
	owner  *session
	// socket is nil until connected. ready is set once the login is accepted.
	socket               poll.Socket
	ready, closed, dirty bool
	// retiredAt is when the link stopped accepting requests, or zero.
	connectedAt, usedAt, retiredAt time.Time
	// unleasedAt is when blockedWithoutLease found the lease expired, or zero.
	unleasedAt time.Time

	out  linkOutput
	in   linkInput
	held heldReplies
	// separator is used only on a shared link.
	separator separator
	progress  progress
	// head and tail delimit the pending requests, which await their replies in this order.
	head, tail *request
	pending    int
	// loadsScripts is set once the link has carried SCRIPT LOAD.
	loadsScripts bool
	cancel       cancellation
	serverState
	// local is the address under which the server lists the link.
	local netip.AddrPort
}

// linkOutput holds the commands that have not been written to the server yet.
type linkOutput struct {
	// parts refers to the requests' own bytes, so that a large value is not copied again. size is their total.
	parts [][]byte
	size  int
	// queued and written count bytes since the link was opened.
	queued, written int
	// needsLease means that the commands may be written only while the write lease is valid.
	needsLease bool
}

// enqueue appends data, which must not change until it has been written.
func (o *linkOutput) enqueue(data []byte) {
	o.parts, o.size, o.queued = append(o.parts, data), o.size+len(data), o.queued+len(data)
}

// writeTo writes until nothing is left, or the socket is full or fails.
func (o *linkOutput) writeTo(socket poll.Socket) (err error) {
	for n := 1; n > 0 && o.size > 0 && err == nil; {
		n, err = socket.Writev(o.parts)
		o.drop(n)
	}
	return err
}

// drop records that n bytes have been written.
func (o *linkOutput) drop(n int) {
	o.size, o.written = o.size-n, o.written+n
	done := 0
	for ; done < len(o.parts) && n >= len(o.parts[done]); done++ {
		n -= len(o.parts[done])
	}
	o.parts = slices.Delete(o.parts, 0, done)
	if n > 0 {
		o.parts[0] = o.parts[0][n:]
	}
}

// linkInput holds a reply that has not been received completely.
type linkInput struct {
	parser resp.Replies
	// partial is the received part, which may be stored in the pooled chunk.
	partial, chunk []byte
	// oversize means that the reply exceeds the client buffer, and some of it was dropped.
	oversize bool
}

// save stores the start of a reply, copying it unless owned is set. Beyond limit it stores only enough to find the end.
func (in *linkInput) save(p *pool, data []byte, owned bool, limit int) {
	in.oversize = in.oversize || len(data) > limit
	if in.oversize {
		data, owned = data[in.parser.Forget(len(data)):], false
	}
	in.partial = data
	if !owned {
		in.partial = p.saveRemainder(&in.chunk, data)
	}
}

// serverState is the server-side state of a dedicated link. It is part of a handover.
type serverState struct {
	// Subscriptions counts the subscriptions on the server.
	Subscriptions int
	// Monitors is set by MONITOR, Named by CLIENT ID, and Marked by writeWaitMarker.
	Monitors, Named, Marked bool
	// RanUnknown and HasState are set once a request with the flag unknown or setsState has succeeded.
	RanUnknown, HasState bool
	// ID is the server's client ID. It is requested before the first blocking command.
	ID int
	// ReplID is the server's replication ID from before the last request, if its reply needs the barrier.
	ReplID string
}

// linkKey identifies a shared link. Links without a login check passwords.
type linkKey struct {
	server *server
	login  login
	reads  bool
	secure bool
	// lane distinguishes links that are otherwise alike.
	lane int
}

// maxPending and maxUnwritten limit bursts to a server, such as a new master.
const maxPending, maxUnwritten = 4096, 4 << 20

func (l *link) congested() bool { return l.pending >= maxPending || l.out.size >= maxUnwritten }

// busy reports whether a non-blocking command is outstanding, or a reply is held.
func (l *link) busy() bool {
	return l.tail != nil && (!l.tail.is(blocks) || l.head != l.tail) || len(l.held.replies) > 0
}

func (l *link) send(r *request) {
	l.separate(r)
	l.out.enqueue(r.raw)
	r.state = sent
	r.link = l
	r.end = l.out.queued
	r.replies.received = 0
	r.nextOnLink = nil
	if l.tail == nil {
		l.head = r
	} else {
		l.tail.nextOnLink = r
	}
	l.tail, l.pending, l.usedAt = r, l.pending+1, l.relay.now
	if s := r.session; s != nil {
		s.queue.inFlight++
		l.out.needsLease = l.out.needsLease || !s.Reads && !r.is(checksPassword|pinned)
	}
	l.markDirty()
}

// sendInternal sends a command of the relay's own, whose reply goes to no client.
func (l *link) sendInternal(command []byte) *request {
	r := l.relay.pool.getRequest(command, anySlot, 0)
	l.send(r)
	return r
}

func (l *link) markDirty() {
	if !l.dirty {
		l.dirty, l.relay.work.links = true, append(l.relay.work.links, l)
	}
}

// flush writes to the server. It rereads the clock for the lease check, in case the process stalled.
func (l *link) flush() {
	l.dirty = false
	if l.closed || l.socket == nil {
		return
	}
	if l.out.needsLease {
		l.relay.updateClock()
	}
	// Commands that wait for held replies form a larger batch, and cannot delay the running round with another fsync.
	if l.out.needsLease && (!l.relay.leased || !l.retiredAt.IsZero()) || len(l.held.replies) > 0 {
		l.socket.Want(!l.held.paused, false)
		return
	}
	congested := l.congested()
	if err := l.out.writeTo(l.socket); err != nil {
		for !l.closed && l.read() { // process the replies already received
		}
		l.fail(err)
		return
	}
	l.out.needsLease = l.out.needsLease && l.out.size > 0
	l.relay.work.changed = l.relay.work.changed || congested
	l.socket.Want(!l.held.paused, l.out.size > 0)
}

// Ready implements poll.Handler.
func (l *link) Ready(e poll.Event) {
	if e.Write {
		l.markDirty()
	}
	congested := l.congested() || !l.key.login.In
	for more := e.Ended || e.Read && !l.pauseIfFull(); more && !l.closed; {
		more = l.read() && e.Ended
	}
	l.relay.work.changed = l.relay.work.changed || congested
	if !l.retiredAt.IsZero() && l.head == nil || l.tlsOutdated() {
		l.close()
	}
}

// read processes available replies and reports whether it read any data.
func (l *link) read() bool {
	data, begun := l.relay.scratch.readBuffer(), 0
	if len(l.in.partial) <= chunkSize {
		begun = len(l.in.partial)
	}
	n, err := l.socket.Read(data[begun:])
	if err != nil {
		l.fail(err)
	}
	if n == 0 {
		return false
	}
	continued := len(l.in.partial) > begun
	if data = data[:begun+n]; continued {
		data = append(l.in.partial, data...)
	} else {
		copy(data, l.in.partial)
	}
	for len(data) > 0 && !l.closed {
		length, err := l.in.parser.Next(data)
		if err != nil {
			l.fail(err)
		}
		if length == 0 {
			break
		}
		l.receive(data[:length])
		data, continued = data[length:], false
	}
	l.in.save(&l.relay.pool, data, continued, l.relay.Limits.ClientBuffer)
	if l.owner != nil { // the partial reply counts toward the owner's limit
		l.owner.markDirty()
	}
	return true
}

// receive holds or handles a complete reply.
func (l *link) receive(reply []byte) {
	if l.in.oversize {
		l.in.oversize = false
		if l.head == nil || l.Subscriptions > 0 { // it may have been a message
			if l.owner != nil {
				l.owner.close()
			}
			l.close()
			return
		}
		reply = resp.Error(fmt.Sprintf("ERR redfleet proxy: the command was executed, but its reply is larger than client_buffer_mb (%d)", l.relay.Limits.ClientBuffer>>20))
	}
	if l.mustHold(reply) {
		l.hold(reply)
	} else {
		l.handleReply(reply)
	}
}

// handleReply dispatches a reply.
func (l *link) handleReply(reply []byte) {
	if l.owner == nil && reply[0] == '>' || l.owner != nil && l.handlePush(reply) {
		// A client can have its pushes redirected to any link.
		return
	}
	r := l.head
	if r == nil {
		l.fail(fmt.Errorf("unsolicited reply %.40q", reply))
		return
	}
	if len(l.separator.pending) > 0 && l.misplaced(r, reply) {
		return
	}
	// Dequeue first, because the session may recycle the request.
	if r.replies.received+1 == r.replies.expected || r.is(subscribes) && resp.Failed(reply) {
		l.head = r.nextOnLink
		l.pending = l.pending - 1
		if l.head == nil {
			l.tail = nil
		}
		if r.end > l.out.written { // answered early, so the output still refers to r.raw
			r.raw = slices.Clone(r.raw)
		}
	}
	unusable := r.is(restoresLink) && l.head != r && resp.Failed(reply) && strings.HasPrefix(resp.Text(reply), "NOPERM")
	switch s := r.session; {
	case s != nil && !s.closed:
		blocked := r.is(blocks)
		s.receiveReply(r, reply)
		unusable = unusable || blocked && s.queue.refused > 0 // the server disconnects a client that it unblocked
	case r.finish != nil && s == nil && l.head != r:
		r.finish(reply)
	default:
		r.replies.received++
	}
	if unusable {
		l.close()
	}
}

// fail closes a link that has failed.
func (l *link) fail(err error) {
	if l.closed {
		return
	}
	r := l.relay
	l.server.scripts = nil
	if !l.ready { // the server may have restarted
		l.server.retryAt, l.server.lastError = r.now.Add(retryInterval), err.Error()
	}
	if l.Subscriptions > 0 && r.route.Gate == Open && len(r.route.HeldSlots) == 0 {
		l.owner.subs.droppedBy = l.server
	}
	r.needsRefresh = true
	r.Log.WithError(err).Debugf("lost a connection to %s", l.server.addr)
	l.close()
}

// close closes the link and discards data still in the kernel, which must not reach a master late.
func (l *link) close() {
	if l.closed {
		return
	}
	if l.socket != nil && l.head != nil {
		l.socket.Abort()
	} else if l.socket != nil {
		l.socket.Close()
	}
	l.unregister()
	l.dropHeld(len(l.held.replies), len(l.held.data))
	for r := l.head; r != nil; r = l.head {
		l.head = r.nextOnLink
		if r.session != nil && !r.session.closed {
			r.session.handleLostRequest(r, r.end <= l.out.written)
		}
	}
	l.tail, l.out.parts, l.out.size, l.in.partial = nil, nil, 0, nil
}

// unregister removes the link from the relay.
func (l *link) unregister() {
	r := l.relay
	l.closed, r.work.changed = true, true
	if r.links.remove(l); l.server.links == 0 || l.loadsScripts && l.head != nil {
		l.server.scripts = nil
	}
	if s := l.owner; s != nil {
		s.links = slices.DeleteFunc(s.links, func(other *link) bool { return other == l })
		s.handleLostLink(l)
	}
}

// retire stops new requests on the link and closes it after the last reply.
func (l *link) retire() {
	if l.head == nil || !l.ready {
		l.close()
	} else if l.retiredAt.IsZero() {
		l.retiredAt = l.relay.now
		l.relay.links.unshare(l)
	}
}
