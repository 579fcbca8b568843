package relay

import (
	"container/list"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/proxy/poll"
)

// clientState is a client's connection state. It outlives links and is part of a handover, so fields must keep their
// names.
type clientState struct {
	// Reads is set for the read port, Outside for a public address, and Socket for a Unix socket.
	Reads, Outside, Socket bool
	// Balanced is set for the ports of the load balancer.
	Balanced bool
	// Home is a hash of the client's host.
	Home int
	// Spoke is set after the first input.
	Spoke bool
	Login login
	// WrongDB means that the client has asked for a database other than Login.DB, and did not get it; see select.go.
	WrongDB bool
	// MayTransact means the user may run MULTI, and NoDiscard that it may not run DISCARD.
	MayTransact, NoDiscard    bool
	Name, Library, LibVersion string
	// Modes holds the CLIENT commands to replay on each dedicated link.
	Modes [][]byte
	// Tracks is the tracking mode, and Caching the CLIENT CACHING for the next command.
	Tracks   trackingMode
	Caching  []byte
	Replies  replyMode
	Monitors bool
	// Watches is set by WATCH, and stays set if the link is lost.
	Watches     bool
	WatchSlot   int
	Transaction *transaction
	Scripts     sentScripts
	// Lineage is Route.Lineage at the first write since WAIT. Touched lists the cluster masters written to since.
	Lineage uint64
	Touched []fleet.Addr
	// Endpoint is the requested moving-endpoint-type, or empty if notifications are off. Warned is
	// set between FAILING_OVER and FAILED_OVER.
	Endpoint string
	Warned   bool
}

// session is one client.
type session struct {
	clientState
	relay   *Relay
	element *list.Element
	// socket is nil after a disconnect. As in Redis, commands already received still run.
	socket poll.Socket
	// ended means the input has ended. closing means only pending replies are still sent.
	ended, closing, closed bool
	// gaveUp closes the session without running its waiting commands: the client left after waiting for a server, not
	// right after its last command, or its state cannot be restored.
	gaveUp bool
	// dirty means that the session is scheduled for the current round.
	dirty bool

	in    clientInput
	queue requestQueue
	out   buffer
	wait  serverWait
	// muteReply suppresses the current command's reply. plain is set if that command needs no separator.
	muteReply, plain bool
	// libraries is the reply to FUNCTION LIST that the next command, an FCALL, has been waiting for.
	libraries []byte
	// needsReplica keeps a session on the read port away from a nearer master.
	needsReplica bool
	// buffered is the session's share of Stats.Buffered.
	buffered int
	// lastLink is the link used last, and generation that of the route when the requests in flight were sent.
	lastLink   *link
	generation uint64

	// links are the dedicated links; watch carries the WATCH.
	links []*link
	watch *link
	subs  subscriptionSet
	// needsRestore means that a subscription, MONITOR or broadcast tracking lacks a link; see restore.
	needsRestore bool
	// handshakeEnd is how long a MOVING notice waits for the library's version. redirected means that it was sent.
	handshakeEnd time.Time
	redirected   bool
	// remote is the client's address, unless it uses a Unix socket.
	remote netip.AddrPort
}

// clientInput holds the input that has not been turned into requests yet.
type clientInput struct {
	parser resp.Commands
	// data is being parsed, and may be stored in the pooled chunk. backlog follows it.
	data, chunk []byte
	backlog     buffer
}

func (in *clientInput) empty() bool { return len(in.data) == 0 && in.backlog.size == 0 }

// serverWait describes a session's wait for a server.
type serverWait struct {
	// listed means that the session is in workQueue.waiting.
	listed bool
	// since is when the wait began, or zero. retryAt is when sending may resume.
	since, retryAt time.Time
	// benign means that the session waits only for a new link, a script or space on a link, on a server that has not
	// failed. If the client leaves meanwhile, onlyTo lists the shards' servers: the commands still run there, as on a
	// slow Redis, but not after a failure or on another server.
	benign bool
	onlyTo []*server
}

// allows reports whether a request may still go to a server after its client has left.
func (w *serverWait) allows(r *request, to *server) bool {
	return to != nil && to.lastError == "" && (r.is(checksPassword) || r.fixedNode != nil || slices.Contains(w.onlyTo, to))
}

// allSessions returns a copy of the list, so sessions can close during iteration.
func (r *Relay) allSessions() []*session { return valuesOf[*session](&r.sessions) }

// addSession starts serving a client. It returns nil if the connection cannot be polled.
func (r *Relay) addSession(conn net.Conn, st clientState) *session {
	s := &session{clientState: st, relay: r, queue: requestQueue{replySize: initialReplySize}, remote: addrPort(conn.RemoteAddr())}
	var err error
	if s.socket, err = r.Poller.Attach(conn, s); err != nil {
		r.stats.Rejected++
		r.Log.WithError(err).Warn("cannot accept a client; raise the proxy's open file limit, or lower max_clients")
		return nil
	}
	s.element = r.sessions.PushBack(s)
	r.Clients.Add(1)
	if r.clientCount.Add(1) == 1 {
		r.needsRefresh = true // a group without clients is rarely polled
	}
	return s
}

// Ready implements poll.Handler.
func (s *session) Ready(e poll.Event) {
	if s.socket == nil {
		return
	}
	s.markDirty()
	for reads := 1; (e.Read || e.Ended) && !s.ended && !s.closed; reads++ {
		// Read a large pipeline in one round. After a hangup, read to EOF, so waiting requests see it.
		n := s.read()
		more := n >= clientReadSize/2 && reads < maxClientReads && s.in.backlog.size == 0 && !s.queue.full()
		if n == 0 || !more && !e.Ended {
			break
		}
	}
	if e.Broken {
		s.closeSocket()
	}
}

// read reads client input and returns its length.
func (s *session) read() int {
	all, begun := s.relay.scratch.readBuffer(), 0
	if len(s.in.data) <= chunkSize && s.in.backlog.size == 0 {
		begun = len(s.in.data)
	}
	input := all[begun : begun+clientReadSize]
	n, err := s.socket.Read(input)
	if err != nil {
		s.endInput()
	}
	switch {
	case n == 0:
		return 0
	case s.closing, !s.Spoke && !s.detectTLS(input[:n]):
	case len(s.in.data) > begun || s.in.backlog.size > 0:
		s.in.backlog.add(&s.relay.pool, input[:n])
	default: // whole commands are copied once, into their requests
		copy(all, s.in.data)
		s.in.data = all[:begun+n]
		for s.parseNext() {
		}
		s.in.data = s.relay.pool.saveRemainder(&s.in.chunk, s.in.data)
	}
	s.Spoke = true
	return n
}

// endInput records that the client has left, and decides whether its waiting commands may still run.
func (s *session) endInput() {
	s.ended = true
	switch {
	case s.wait.since.IsZero() || s.relay.now.Sub(s.wait.since) < retryInterval:
	case s.wait.benign:
		s.wait.onlyTo = []*server{}
		for _, sh := range s.relay.shards {
			s.wait.onlyTo = append(s.wait.onlyTo, s.serverOf(sh))
			if s.Reads && len(sh.nearest) > 0 { // see replicaFor
				s.wait.onlyTo = append(s.wait.onlyTo, sh.readers...)
			}
		}
	default:
		s.gaveUp = true
	}
}

func (s *session) markDirty() {
	if !s.dirty && !s.closed {
		s.dirty, s.relay.work.sessions = true, append(s.relay.work.sessions, s)
	}
}

// advance does all pending work except writing.
func (s *session) advance() {
	if s.needsRestore && !s.closed && !s.closing {
		s.restore()
	}
	for !s.closed && !s.gaveUp && s.sendQueued() && (s.parseNext() || s.queue.unsent != nil) {
	}
	s.dirty = false
}

// parseNext turns the next command into requests and reports whether it made progress. A handover passes the input on
// to the next relay, unless the client has left.
func (s *session) parseNext() bool {
	handingOver := s.relay.handover.frozen && !s.ended
	if s.closing || s.closed || handingOver || s.queue.full() || s.outputFull() {
		return false
	}
	command, used, err := s.in.parser.Next(s.in.data, s.relay.Limits.ClientBuffer, !s.Login.In)
	switch {
	case err != nil:
		s.validateQueued()
		s.closeWithReply(resp.Error("ERR " + err.Error()))
	case used > 0:
		if command != nil && !s.handleCommand(command) {
			return false
		}
		s.in.data = s.in.data[min(used, len(s.in.data)):]
		if len(s.in.data) == 0 {
			s.in.data = nil
		}
	case s.in.backlog.size > 0:
		more := s.in.backlog.first()
		s.in.data = append(s.in.data, more...)
		s.in.backlog.drop(&s.relay.pool, len(more))
	default:
		return s.validateQueued()
	}
	return true
}

// outputFull reports whether the client has so many unread replies that its commands must wait.
func (s *session) outputFull() bool { return s.out.size >= s.relay.Limits.ClientBuffer/8 }

// flush writes to the client, and closes the session if it is finished or over a limit.
func (s *session) flush() {
	if s.closed {
		return
	}
	if s.in.data == nil {
		s.relay.pool.saveRemainder(&s.in.chunk, nil)
	}
	wasFull := s.outputFull()
	if s.socket != nil {
		written, err := s.out.writeTo(&s.relay.pool, s.socket.Write)
		for _, sm := range s.relay.samples {
			sm.usageOf(s).bytesOut += written
		}
		if err != nil {
			s.closeSocket()
		}
	}
	resumes := wasFull && !s.outputFull()
	switch {
	case s.gaveUp, s.ended && s.queue.head != nil && s.queue.head.is(blocks):
		s.close() // the client may retry on another connection
	case (s.ended || s.closing) && s.queue.head == nil && s.out.size == 0 && !resumes && !s.wait.listed:
		s.close()
	case !s.Login.In && s.out.size > resp.MaxLengthBeforeAuth:
		s.close()
	case s.updateBuffered() > s.relay.Limits.ClientBuffer+s.relay.Limits.ClientBuffer/4:
		s.evict("client_buffer_mb")
	case resumes:
		s.markDirty()
		fallthrough
	case s.socket != nil:
		s.updatePoll()
	}
}

// updatePoll sets the poll interest. A client with full output is still read, since it may write its whole
// pipeline before reading.
func (s *session) updatePoll() {
	if s.socket != nil {
		s.socket.Want(s.in.backlog.size < clientReadSize || s.outputFull(), s.out.size > 0)
	}
}

// closeWithReply closes the session after a final reply.
func (s *session) closeWithReply(reply []byte) {
	s.replyLocally(reply)
	s.closing, s.in.data = true, nil
}

// closeSocket closes the client's socket.
func (s *session) closeSocket() {
	if s.socket != nil {
		s.socket.Close()
	}
	s.socket, s.ended, s.out = nil, true, buffer{}
}

func (s *session) close() {
	if s.closed {
		return
	}
	r := s.relay
	s.closeSocket()
	s.closed = true
	for _, sm := range r.samples {
		sm.addSession(s)
	}
	s.closeLinks()
	s.in.data, s.in.backlog, s.Transaction = nil, buffer{}, nil
	s.queue.head, s.queue.tail, s.queue.unsent = nil, nil, nil
	r.sessions.Remove(s.element)
	r.stats.Buffered -= s.buffered
	r.Clients.Add(-1)
	r.clientCount.Add(-1)
}

func (s *session) closeLinks() {
	for len(s.links) > 0 {
		s.links[0].close()
	}
}
