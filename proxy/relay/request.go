package relay

import "time"

// request is one command, several commands that must be sent together, or a locally generated
// reply.
type request struct {
	// session is nil for an internal request.
	session *session
	// next is in the session's queue, behind in the link's.
	next, behind *request
	raw, reply   []byte
	state        progress
	flags        flags
	slot         int
	// replies is the number expected, and got the number received. The client gets those in [first,
	// last).
	replies, got, first, last int
	// link is where the request was last sent, and end its end offset in that link's output.
	link *link
	end  int
	// refusal is why the last attempt did not run. ask is the target of an ASK redirect.
	refusal refusal
	ask     *server
	// only restricts the request to one cluster master.
	only *server
	// node is a fixed cluster server. The request is dropped if node leaves the route.
	node *server
	// finish converts the server's reply for the client. It runs once, after all earlier requests
	// are answered.
	finish func(reply []byte) []byte
	// trailer holds the pushes that followed the reply.
	trailer []byte
	// caching is the CLIENT CACHING command to send first.
	caching []byte
	// began is the arrival time of a blocking command, and came that of any other.
	began, came time.Time
	// failed means no server answered.
	failed bool
	// losses counts the links that the server closed after it had received the request.
	losses int
	// inlined are the scripts whose EVALSHA was replaced with EVAL.
	inlined []scriptHash
}

type progress uint8

const (
	waiting progress = iota
	sent
	// refused requests did not run, and wait until the session has none in flight.
	refused
	answered
)

type flags uint32

const (
	// own requires a dedicated link, and common a shared one.
	own flags = 1 << iota
	common
	// alone defers later commands until this one is answered.
	alone
	// blocks marks a command that may block indefinitely.
	blocks
	// harmless requests are safe to repeat.
	harmless
	// listens requests must reach a new master before any write.
	listens
	// subscribes requests are answered by pushes or one error.
	subscribes
	// pinned requests are meaningful only on their link.
	pinned
	// checks marks a password check.
	checks
	// executes marks a transaction, and watched a transaction after WATCH.
	executes
	watched
	// confirms marks WAIT and WAITAOF.
	confirms
	// publishes requests have an effect even on a replica.
	publishes
	// unchecked marks a possible write on the read port. It must not reach a master.
	unchecked
	// scripted marks a script call, and onlyReads a known read-only command.
	scripted
	onlyReads
	// undoes means the last command restores the link's state.
	undoes
	// muted suppresses the reply.
	muted
	// abandoned requests are not sent; the client is disconnected instead.
	abandoned
	// callsByHash requests name scripts by hash. flushesScripts marks SCRIPT FLUSH.
	callsByHash
	flushesScripts
)

func (r *request) is(f flags) bool { return r.flags&f != 0 }

// request returns a pooled request that expects one reply.
func (p *spare) request(raw []byte, slot int, f flags) *request {
	r := p.requests
	if r == nil {
		r = &request{}
	} else {
		p.requests, p.bytes, r.next = r.next, p.bytes-r.weight(), nil
	}
	r.raw, r.slot, r.flags, r.replies, r.last = append(r.raw, raw...), slot, f, 1, 1
	return r
}

func (r *request) weight() int { return 200 + cap(r.raw) }

// keep returns an unreferenced request to the pool.
func (p *spare) keep(r *request) {
	if p.bytes+r.weight() <= spareBytes && cap(r.raw) <= piece {
		*r = request{raw: r.raw[:0], next: p.requests}
		p.requests, p.bytes = r, p.bytes+r.weight()
	}
}

// forward queues a command for a server.
func (s *session) forward(raw []byte, slot int, f flags) *request {
	if len(raw) > largestShared {
		f |= own
	}
	r := s.enqueue(s.relay.spare.request(raw, slot, f))
	if r.came = s.relay.now; !r.is(common) {
		r.caching = s.Caching
	}
	if s.unsent == nil {
		s.unsent = r
	}
	return r
}

// largestShared is the lowest argument size limit that a server can have. A larger request may get
// its link closed.
const largestShared = 1 << 20

// answer queues a locally generated reply.
func (s *session) answer(reply []byte) *request {
	r := s.enqueue(s.relay.spare.request(nil, anySlot, 0))
	s.hold(r, reply)
	r.state = answered
	return r
}

func (s *session) ok() { s.answer([]byte("+OK\r\n")) }

func (s *session) enqueue(r *request) *request {
	if r.session = s; s.mutes {
		r.flags |= muted
	}
	if s.tail == nil {
		s.head = r
	} else {
		s.tail.next = r
	}
	s.tail, s.queued, s.kept = r, s.queued+1, s.kept+len(r.raw)
	return r
}

// hold stores a request's reply until delivery, replacing any earlier one.
func (s *session) hold(r *request, reply []byte) {
	s.kept += len(reply) - len(r.reply)
	r.reply = reply
}

// rewrite replaces the commands of a request.
func (s *session) rewrite(r *request, raw []byte) {
	if s.kept, r.raw = s.kept+len(raw)-len(r.raw), raw; len(raw) > largestShared {
		r.flags |= own
	}
}

// abandon closes the connection in place of the reply to a request. The replies before it are still delivered.
func (s *session) abandon(r *request) {
	for ; r != nil && !r.is(abandoned); r = r.next {
		r.flags |= abandoned | muted
	}
	s.closing, s.in = true, nil
}

// deliver passes completed replies to the client in order.
func (s *session) deliver() {
	for r := s.head; r != nil && r.state == answered; r = s.head {
		reply := r.reply
		if s.head, s.queued, s.kept = r.next, s.queued-1, s.kept-len(r.raw)-len(r.reply)-len(r.trailer); s.head == nil {
			s.tail = nil
		}
		if doubted(reply) {
			s.relay.stats.InDoubt++
			r.failed = true
		}
		switch {
		case !r.came.IsZero() && !r.is(blocks):
			s.relay.feel(r.came, r.failed)
		case r.failed:
			s.relay.feel(s.relay.now, true)
		}
		if r.finish != nil && !r.is(abandoned) {
			reply = r.finish(reply)
		}
		if !r.is(muted) {
			s.push(reply)
		}
		s.push(r.trailer)
		if r.caching != nil && r.ask != nil { // a server honors ASKING or CLIENT CACHING, not both
			s.invalidate()
		}
		s.relay.spare.keep(r)
	}
}

// push appends directly to the client's output.
func (s *session) push(reply []byte) {
	if s.socket != nil {
		s.out.add(&s.relay.spare, reply)
	}
}
