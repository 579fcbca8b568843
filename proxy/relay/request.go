package relay

import "time"

// request is one command, several commands that must be sent together, or a locally generated reply.
type request struct {
	// session is nil for an internal request.
	session *session
	// next is the following request in the session's queue, and nextOnLink that on the link.
	next, nextOnLink *request
	raw, reply       []byte
	state            requestState
	flags            flags
	slot             int
	replies          replyCount
	// link is where the request was last sent, and end its end offset in that link's output.
	link *link
	end  int
	// refusal is why the last attempt did not run. ask is the target of an ASK redirect.
	refusal refusal
	ask     *server
	// onlyMaster restricts the request to one cluster master.
	onlyMaster *server
	// fixedNode is a fixed cluster server. The request is dropped if it leaves the route.
	fixedNode *server
	// finish converts the server's reply for the client. It runs once, after all earlier requests are answered.
	finish func(reply []byte) []byte
	// trailer holds the pushes that followed the reply.
	trailer []byte
	// caching is the CLIENT CACHING command to send first.
	caching []byte
	// blockedAt is the arrival time of a blocking command, and arrivedAt that of any other.
	blockedAt, arrivedAt time.Time
	// failed means that no server answered. inDoubt means that reply holds the INDOUBT error.
	failed, inDoubt bool
	// losses counts the links that the server closed after it had received the request.
	losses int
	// inlined are the scripts whose EVALSHA was replaced with EVAL.
	inlined []scriptHash
}

// replyCount tracks a request's replies, of which the client gets those with an index in [first, last).
type replyCount struct{ expected, received, first, last int }

func (c *replyCount) forClient(index int) bool { return c.first <= index && index < c.last }

// requestQueue holds a session's requests in client order.
type requestQueue struct {
	// unsent is the next request to dispatch.
	head, tail, unsent *request
	// length counts all requests, inFlight those on a link, and refused those that wait to be requeued.
	length, inFlight, refused int
	// bytes is the size of the requests and their stored replies. replySize is a decaying maximum of reply sizes.
	bytes, replySize int
	// partlyAnswered means that a server has answered a request since the session last had nothing to do.
	partlyAnswered bool
}

const (
	// maxQueued and maxQueuedBytes limit a session's requests by count and bytes. replyWindow limits their expected
	// reply bytes, estimated from recent replies or else initialReplySize.
	maxQueued, maxQueuedBytes, replyWindow, initialReplySize = 256, 1 << 20, 2 << 20, 512 << 10
)

// full reports whether the next command has to wait, because of the limits or an exclusive request.
func (q *requestQueue) full() bool {
	afterExclusive := q.tail != nil && q.tail.is(exclusive)
	tooLarge := q.length > 0 && (q.bytes >= maxQueuedBytes || q.length*q.replySize >= replyWindow)
	return afterExclusive || q.length >= maxQueued || tooLarge
}

func (q *requestQueue) push(r *request) {
	if q.tail == nil {
		q.head = r
	} else {
		q.tail.next = r
	}
	q.tail, q.length, q.bytes = r, q.length+1, q.bytes+len(r.raw)
}

// pop removes the first request.
func (q *requestQueue) pop() {
	r := q.head
	q.head = r.next
	q.length = q.length - 1
	q.bytes = q.bytes - len(r.raw) - len(r.reply) - len(r.trailer)
	if q.head == nil {
		q.tail = nil
	}
}

type requestState uint8

const (
	waiting requestState = iota
	sent
	// refused requests did not run, and wait until the session has none in flight.
	refused
	answered
)

type flags uint32

const (
	// dedicated requires a dedicated link, and shared a shared one.
	dedicated flags = 1 << iota
	shared
	// exclusive defers later commands until this one is answered.
	exclusive
	// blocks marks a command that may block indefinitely.
	blocks
	// repeatable requests may be resent even if they have already run.
	repeatable
	// listens requests must reach a new master before any write.
	listens
	// subscribes requests are answered by pushes or one error.
	subscribes
	// pinned requests are meaningful only on their link.
	pinned
	// checksPassword marks a password check.
	checksPassword
	// runsTransaction marks a transaction, and watched a transaction after WATCH.
	runsTransaction
	watched
	// waitsForReplicas marks WAIT and WAITAOF.
	waitsForReplicas
	// publishes requests have an effect even on a replica.
	publishes
	// mayWrite marks a possible write on the read port. It must not reach a master.
	mayWrite
	// scripted marks a script call, and onlyReads a known read-only command.
	scripted
	onlyReads
	// restoresLink means the last command restores the link's state.
	restoresLink
	// muted suppresses the reply.
	muted
	// abandoned requests are not sent; the client is disconnected instead.
	abandoned
	// callsByHash requests name scripts by hash. flushesScripts marks SCRIPT FLUSH.
	callsByHash
	flushesScripts
	// blocksInModule marks a module's blocking command. It may have had an effect before it blocked, so it is never
	// cancelled or resent, and its timeout argument is unknown.
	blocksInModule
	// merges marks the reply that is assembled from those of the preceding requests.
	merges
	// unknown marks a command that may keep state on its link. setsState is added if it neither reads nor writes data,
	// like HIMPORT PREPARE, so that such state is its likely purpose.
	unknown
	setsState
	// needsSeparator marks a command that is not plain, separates the separator, and greets a client's own HELLO.
	needsSeparator
	separates
	greets
	// writes marks a request that may change data in a cluster.
	writes
)

func (r *request) is(f flags) bool { return r.flags&f != 0 }

// getRequest returns a pooled request that expects one reply.
func (p *pool) getRequest(raw []byte, slot int, f flags) *request {
	r := p.requests
	if r == nil {
		r = &request{}
	} else {
		p.requests, p.bytes, r.next = r.next, p.bytes-r.pooledSize(), nil
	}
	r.raw = append(r.raw, raw...)
	r.slot = slot
	r.flags = f
	r.replies.expected = 1
	r.replies.last = 1
	return r
}

func (r *request) pooledSize() int { return 200 + cap(r.raw) }

// putRequest returns an unreferenced request to the pool.
func (p *pool) putRequest(r *request) {
	if p.bytes+r.pooledSize() <= maxPooledBytes && cap(r.raw) <= chunkSize {
		*r = request{raw: r.raw[:0], next: p.requests}
		p.requests, p.bytes = r, p.bytes+r.pooledSize()
	}
}

// forward queues a command for a server.
func (s *session) forward(raw []byte, slot int, f flags) *request {
	if len(raw) > maxSharedSize {
		f |= dedicated
	}
	if !s.plain {
		f |= needsSeparator
	}
	r := s.enqueue(s.relay.pool.getRequest(raw, slot, f))
	r.arrivedAt = s.relay.now
	if !r.is(shared) {
		r.caching = s.Caching
	}
	if s.queue.unsent == nil {
		s.queue.unsent = r
	}
	return r
}

// maxSharedSize is the lowest argument size limit that a server can have. A larger request may get its link closed.
const maxSharedSize = 1 << 20

// replyLocally queues a locally generated reply.
func (s *session) replyLocally(reply []byte) *request {
	r := s.enqueue(s.relay.pool.getRequest(nil, anySlot, 0))
	s.storeReply(r, reply)
	r.state = answered
	return r
}

func (s *session) replyOK() { s.replyLocally([]byte("+OK\r\n")) }

func (s *session) enqueue(r *request) *request {
	r.session = s
	if s.muteReply {
		r.flags |= muted
	}
	s.queue.push(r)
	return r
}

// storeReply stores a request's reply until delivery, replacing any earlier one.
func (s *session) storeReply(r *request, reply []byte) {
	s.queue.bytes += len(reply) - len(r.reply)
	r.reply, r.inDoubt = reply, false
}

// rewrite replaces the commands of a request.
func (s *session) rewrite(r *request, raw []byte) {
	s.queue.bytes = s.queue.bytes + len(raw) - len(r.raw)
	r.raw = raw
	if len(raw) > maxSharedSize {
		r.flags |= dedicated
	}
}

// abandon closes the connection in place of the reply to a request. The replies before it are still delivered.
func (s *session) abandon(r *request) {
	for ; r != nil && !r.is(abandoned); r = r.next {
		r.flags |= abandoned | muted
	}
	s.closing, s.in.data = true, nil
}

// deliver passes completed replies to the client in order.
func (s *session) deliver() {
	for r := s.queue.head; r != nil && r.state == answered; r = s.queue.head {
		reply := r.reply
		if s.queue.pop(); r.inDoubt {
			s.relay.stats.InDoubt++
			r.failed = true
		}
		switch {
		case !r.arrivedAt.IsZero() && !r.is(blocks):
			s.relay.stats.Latency.observe(s.relay.now.Sub(r.arrivedAt))
			s.relay.recordImpact(r.arrivedAt, r.failed)
		case r.failed:
			s.relay.recordImpact(s.relay.now, true)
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
		s.relay.pool.putRequest(r)
	}
}

// push appends directly to the client's output.
func (s *session) push(reply []byte) {
	if s.socket != nil {
		s.out.add(&s.relay.pool, reply)
	}
}
