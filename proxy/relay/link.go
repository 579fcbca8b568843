package relay

import (
	"container/list"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/proxy/poll"
)

// link is a server connection, shared by sessions with the same login or dedicated to one session.
type link struct {
	relay *Relay
	place *list.Element
	key   linkKey
	// server equals key.server. owner is nil for a shared link.
	server *server
	owner  *session
	// socket is nil until connected. ready is set once the login is accepted.
	socket                 poll.Socket
	ready, closed, stirred bool
	// used is the time of last use, and retired when the link stopped accepting requests.
	connected, used, retired time.Time

	out buffer
	// given and written count queued and sent bytes. If writes is set, sending the rest requires
	// the write lease.
	given, written int
	writes         bool

	head, tail *request
	pending    int
	replies    resp.Replies
	// partial is an incomplete reply. oversize means some of it was dropped.
	partial, partialPiece []byte
	oversize              bool
	// loadsScripts is set once the link has carried SCRIPT LOAD.
	loadsScripts bool
	cancel       cancellation
	use
}

// use is the server-side state of a dedicated link.
type use struct {
	// Subscriptions counts the subscriptions on the server.
	Subscriptions int
	// Monitors is set by MONITOR, Named by CLIENT ID, and Marked by mark.
	Monitors, Named, Marked bool
	// ID is the server's client ID. It is requested before the first blocking command.
	ID int
}

// linkKey identifies a shared link. Links without a login check passwords.
type linkKey struct {
	server *server
	login  login
	reads  bool
	secure bool
	lane   int
}

// mostPending and mostUnwritten limit bursts to a server, such as a new master.
const mostPending, mostUnwritten = 4096, 4 << 20

func (l *link) crowded() bool { return l.pending >= mostPending || l.out.size >= mostUnwritten }

// busy reports whether a non-blocking command is outstanding.
func (l *link) busy() bool { return l.tail != nil && (!l.tail.is(blocks) || l.head != l.tail) }

func (l *link) send(r *request) {
	l.out.add(&l.relay.spare, r.raw)
	l.given += len(r.raw)
	r.state, r.link, r.end, r.got, r.behind = sent, l, l.given, 0, nil
	if l.tail == nil {
		l.head = r
	} else {
		l.tail.behind = r
	}
	l.tail, l.pending, l.used = r, l.pending+1, l.relay.now
	if s := r.session; s != nil {
		s.open++
		l.writes = l.writes || !s.Reads && !r.is(checks|pinned)
	}
	l.stir()
}

// tell sends an internal command.
func (l *link) tell(command []byte) *request {
	r := l.relay.spare.request(command, anySlot, 0)
	l.send(r)
	return r
}

func (l *link) stir() {
	if !l.stirred {
		l.stirred, l.relay.stirredLinks = true, append(l.relay.stirredLinks, l)
	}
}

// flush writes to the server. It rereads the clock for the lease check, in case the process
// stalled.
func (l *link) flush() {
	if l.stirred = false; l.closed || l.socket == nil {
		return
	}
	if l.writes {
		if l.relay.setTime(); !l.relay.leased || !l.retired.IsZero() {
			l.socket.Want(true, false)
			return
		}
	}
	crowded := l.crowded()
	n, err := l.out.writeTo(&l.relay.spare, l.socket.Write)
	if l.written += n; err != nil {
		for !l.closed && l.read() { // process the replies already received
		}
		l.breaks(err)
		return
	}
	l.writes = l.writes && l.out.size > 0
	l.relay.changed = l.relay.changed || crowded
	l.socket.Want(true, l.out.size > 0)
}

// Ready implements poll.Handler.
func (l *link) Ready(e poll.Event) {
	if e.Write {
		l.stir()
	}
	crowded := l.crowded() || !l.key.login.In
	for more := e.Read || e.Ended; more && !l.closed; {
		more = l.read() && e.Ended
	}
	l.relay.changed = l.relay.changed || crowded
	if !l.retired.IsZero() && l.head == nil || l.outdated() {
		l.close()
	}
}

// read processes available replies and reports whether it read any data.
func (l *link) read() bool {
	data, begun := l.relay.buffer(), 0
	if len(l.partial) <= piece {
		begun = len(l.partial)
	}
	n, err := l.socket.Read(data[begun:])
	if err != nil {
		l.breaks(err)
	}
	if n == 0 {
		return false
	}
	continued := len(l.partial) > begun
	if data = data[:begun+n]; continued {
		data = append(l.partial, data...)
	} else {
		copy(data, l.partial)
	}
	for len(data) > 0 && !l.closed {
		length, err := l.replies.Next(data)
		if err != nil {
			l.breaks(err)
		}
		if length == 0 {
			break
		}
		l.take(data[:length])
		data, continued = data[length:], false
	}
	l.keep(data, continued)
	return true
}

// keep saves a partial reply. For an oversized reply it saves only enough to find the end.
func (l *link) keep(data []byte, owned bool) {
	if l.oversize = l.oversize || len(data) > l.relay.Limits.ClientBuffer; l.oversize {
		data, owned = data[l.replies.Forget(len(data)):], false
	}
	if l.partial = data; !owned {
		l.partial = l.relay.spare.rest(&l.partialPiece, data)
	}
	if l.owner != nil { // the buffer is charged to the owner
		l.owner.stir()
	}
}

// take dispatches a complete reply.
func (l *link) take(reply []byte) {
	if l.oversize {
		l.oversize = false
		if l.head == nil || l.Subscriptions > 0 { // it may have been a message
			l.owned((*session).close)
			l.close()
			return
		}
		reply = resp.Error(fmt.Sprintf("ERR redfleet proxy: the command was executed, but its reply is larger than client_buffer_mb (%d)", l.relay.Limits.ClientBuffer>>20))
	}
	if l.owner == nil && reply[0] == '>' || l.owner != nil && l.overhear(reply) { // a client can have its pushes redirected to any link
		return
	}
	r := l.head
	if r == nil {
		l.breaks(fmt.Errorf("unsolicited reply %.40q", reply))
		return
	}
	// Dequeue first, because the session may recycle the request.
	if r.got+1 == r.replies || r.is(subscribes) && resp.Failed(reply) {
		if l.head, l.pending = r.behind, l.pending-1; l.head == nil {
			l.tail = nil
		}
	}
	spoiled := r.is(undoes) && l.head != r && resp.Failed(reply) && strings.HasPrefix(resp.Text(reply), "NOPERM")
	switch s := r.session; {
	case s != nil && !s.closed:
		blocked := r.is(blocks)
		s.receive(r, reply)
		spoiled = spoiled || blocked && s.refused > 0 // the server disconnects a client that it unblocked
	case r.finish != nil && s == nil && l.head != r:
		r.finish(reply)
	default:
		r.got++
	}
	if spoiled {
		l.close()
	}
}

func (l *link) owned(do func(*session)) {
	if l.owner != nil {
		do(l.owner)
	}
}

// breaks closes a link that has failed.
func (l *link) breaks(err error) {
	if l.closed {
		return
	}
	r := l.relay
	if l.server.scripts = nil; !l.ready { // the server may have restarted
		l.server.rests, l.server.why = r.now.Add(retryEvery), err.Error()
	}
	r.look = true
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
	l.forget()
	for r := l.head; r != nil; r = l.head {
		if l.head = r.behind; r.session != nil && !r.session.closed {
			r.session.lose(r, r.end <= l.written)
		}
	}
	l.tail, l.out, l.partial = nil, buffer{}, nil
}

// forget removes the link from the relay.
func (l *link) forget() {
	r := l.relay
	l.closed, r.changed = true, true
	if r.links.Remove(l.place); !l.ready {
		r.greeting--
	}
	if l.server.links--; l.server.links == 0 || l.loadsScripts && l.head != nil {
		l.server.scripts = nil
	}
	l.unshare()
	if s := l.owner; s != nil {
		s.links = slices.DeleteFunc(s.links, func(other *link) bool { return other == l })
		s.lost(l)
	}
}

func (l *link) unshare() {
	if l.relay.shared[l.key] == l {
		delete(l.relay.shared, l.key)
	}
}

// retire stops new requests on the link and closes it after the last reply.
func (l *link) retire() {
	if l.head == nil || !l.ready {
		l.close()
	} else if l.retired.IsZero() {
		l.retired = l.relay.now
		l.unshare()
	}
}
