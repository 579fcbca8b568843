package relay

import (
	"container/list"
	"net"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/proxy/poll"
)

// state is a client's connection state. It outlives links and is part of a handover.
type state struct {
	// Reads is set for the read port, Outside for a public address, and Socket for a Unix socket.
	Reads, Outside, Socket bool
	// Home is a hash of the client's host.
	Home int
	// Spoke is set after the first input.
	Spoke bool
	Login login
	// MayTransact means the user may run MULTI, and NoDiscard that it may not run DISCARD.
	MayTransact, NoDiscard    bool
	Name, Library, LibVersion string
	// Modes holds the CLIENT commands to replay on each dedicated link.
	Modes [][]byte
	// Tracks is the tracking mode, and Caching the CLIENT CACHING for the next command.
	Tracks   tracking
	Caching  []byte
	Replies  replying
	Monitors bool
	// Watches is set by WATCH, and stays set if the link is lost.
	Watches     bool
	WatchSlot   int
	Transaction *transaction
	Scripts     sentScripts
	// Lineage is Route.Lineage at the first write since WAIT. Touched lists the cluster masters
	// written to since.
	Lineage uint64
	Touched []fleet.Addr
	// Endpoint is the requested moving-endpoint-type, or empty if notifications are off. Warned is
	// set between FAILING_OVER and FAILED_OVER.
	Endpoint string
	Warned   bool
}

// session is one client.
type session struct {
	state
	relay *Relay
	place *list.Element
	// socket is nil after a disconnect. As in Redis, commands already received still run.
	socket poll.Socket
	// ended means the input has ended. closing means only pending replies are still sent.
	ended, closing, closed bool
	// gaveUp means the client left after waiting for a server, not right after its last command.
	gaveUp         bool
	stirred, waits bool
	// delayed means the session waits only for a new link, a script or room on a link, on a server that has not failed.
	// If the client leaves meanwhile, onlyTo lists the shards' servers: the commands still run there, as on a slow
	// Redis, but not after a failure or on another server.
	delayed bool
	onlyTo  []*server

	// in is the input being parsed, and backlog the input after it.
	in       []byte
	inPiece  []byte
	commands resp.Commands
	backlog  buffer
	out      buffer
	// mutes suppresses the current command's reply.
	mutes bool

	// The request queue, in client order. unsent is the next to dispatch.
	head, tail, unsent    *request
	queued, open, refused int
	// kept is the size of the requests, largest a decaying maximum of reply sizes, and charged the
	// session's share of Stats.Buffered.
	kept, largest, charged int
	// since is when waiting began, and rests when sending may resume.
	since, rests time.Time
	// last is the link used last, and era the relay's era when the open requests began.
	last *link
	era  uint64

	// links are the dedicated links; watch carries the WATCH.
	links         []*link
	watch         *link
	subscriptions map[subscription]*link
	// subscribed counts subscriptions by kind.
	subscribed [3]int
	// lacks means restore has work to do.
	lacks bool
}

const (
	// mostQueued and mostKept limit a session's requests in flight, by count and bytes. replyWindow
	// limits their expected reply bytes, estimated from recent replies or initially firstReply.
	mostQueued, mostKept, replyWindow, firstReply = 256, 1 << 20, 2 << 20, 512 << 10
)

func (r *Relay) admit(conn net.Conn, st state) *session {
	s := &session{state: st, relay: r, largest: firstReply}
	var err error
	if s.socket, err = r.Poller.Attach(conn, s); err != nil {
		r.stats.Rejected++
		r.Log.WithError(err).Warn("cannot accept a client; raise the proxy's open file limit, or lower max_clients")
		return nil
	}
	s.place = r.sessions.PushBack(s)
	r.Clients.Add(1)
	if r.served.Add(1) == 1 {
		r.look = true // a group without clients is rarely polled
	}
	return s
}

// Ready implements poll.Handler.
func (s *session) Ready(e poll.Event) {
	if s.socket == nil {
		return
	}
	s.stir()
	for more := (e.Read || e.Ended) && !s.ended; more; {
		more = s.read() && e.Ended && !s.closed // read to EOF, so waiting requests see that the client left
	}
	if e.Broken {
		s.hangUp()
	}
}

// read reads client input and reports whether there was any.
func (s *session) read() bool {
	all, begun := s.relay.buffer(), 0
	if len(s.in) <= piece && s.backlog.size == 0 {
		begun = len(s.in)
	}
	input := all[begun : begun+clientRead]
	n, err := s.socket.Read(input)
	if err != nil {
		s.endInput()
	}
	switch {
	case n == 0:
		return false
	case s.closing, !s.Spoke && !s.begins(input[:n]):
	case len(s.in) > begun || s.backlog.size > 0:
		s.backlog.add(&s.relay.spare, input[:n])
	default: // whole commands are copied once, into their requests
		copy(all, s.in)
		s.in = all[:begun+n]
		for s.take() {
		}
		s.in = s.relay.spare.rest(&s.inPiece, s.in)
	}
	s.Spoke = true
	return true
}

// endInput records that the client has left, and decides whether its waiting commands may still run.
func (s *session) endInput() {
	s.ended = true
	switch {
	case s.since.IsZero() || s.relay.now.Sub(s.since) < retryEvery:
	case s.delayed:
		s.onlyTo = []*server{}
		for _, sh := range s.relay.shards {
			s.onlyTo = append(s.onlyTo, s.serverOf(sh))
		}
	default:
		s.gaveUp = true
	}
}

// mayOutliveClient reports whether a request may go to a server after its client has left; see onlyTo.
func (s *session) mayOutliveClient(r *request, to *server) bool {
	return to != nil && to.why == "" && (r.is(checks) || r.node != nil || slices.Contains(s.onlyTo, to))
}

func (r *Relay) buffer() []byte {
	if r.input == nil {
		r.input = make([]byte, linkRead)
	}
	return r.input
}

func (s *session) stir() {
	if !s.stirred && !s.closed {
		s.stirred, s.relay.stirred = true, append(s.relay.stirred, s)
	}
}

// advance does all pending work except writing.
func (s *session) advance() {
	if s.lacks && !s.closed && !s.closing {
		s.restore()
	}
	for !s.closed && s.send() && (s.take() || s.unsent != nil) {
	}
	s.stirred = false
}

// take turns the next command into requests and reports whether it made progress.
func (s *session) take() bool {
	if s.closing || s.closed || s.relay.frozen || s.tail != nil && s.tail.is(alone) || s.full() {
		return false
	}
	command, used, err := s.commands.Next(s.in, s.relay.Limits.ClientBuffer, !s.Login.In)
	switch {
	case err != nil:
		s.probe()
		s.quit(resp.Error("ERR " + err.Error()))
	case used > 0:
		if command != nil && !s.interpret(command) {
			return false
		}
		if s.in = s.in[min(used, len(s.in)):]; len(s.in) == 0 {
			s.in = nil
		}
	case s.backlog.size > 0:
		more := s.backlog.first()
		s.in = append(s.in, more...)
		s.backlog.drop(&s.relay.spare, len(more))
	default:
		return s.probe()
	}
	return true
}

// full reports whether the session has too much in flight or too many unread replies.
func (s *session) full() bool {
	return s.queued >= mostQueued || s.queued > 0 && (s.kept >= mostKept || s.queued*s.largest >= replyWindow) || s.clogged()
}

func (s *session) clogged() bool { return s.out.size >= s.relay.Limits.ClientBuffer/8 }

// flush writes to the client, and closes the session if it is finished or over a limit.
func (s *session) flush() {
	if s.closed {
		return
	}
	if s.in == nil {
		s.relay.spare.rest(&s.inPiece, nil)
	}
	clogged := s.clogged()
	if s.socket != nil {
		if _, err := s.out.writeTo(&s.relay.spare, s.socket.Write); err != nil {
			s.hangUp()
		}
	}
	resumes := clogged && !s.clogged()
	switch {
	case s.gaveUp, s.ended && s.head != nil && s.head.is(blocks):
		s.close() // the client may retry on another connection
	case (s.ended || s.closing) && s.head == nil && s.out.size == 0 && !resumes && !s.waits:
		s.close()
	case !s.Login.In && s.out.size > resp.StrangerLength:
		s.close()
	case s.charge() > s.relay.Limits.ClientBuffer+s.relay.Limits.ClientBuffer/4:
		s.evict("client_buffer_mb")
	case resumes:
		s.stir()
		fallthrough
	case s.socket != nil:
		s.want()
	}
}

// want sets the poll interest. A clogged client is still read, since it may write its whole
// pipeline before reading.
func (s *session) want() {
	if s.socket != nil {
		s.socket.Want(s.backlog.size < clientRead || s.clogged(), s.out.size > 0)
	}
}

// quit closes the session after a final reply.
func (s *session) quit(reply []byte) {
	s.answer(reply)
	s.closing, s.in = true, nil
}

// hangUp closes the client's socket.
func (s *session) hangUp() {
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
	s.hangUp()
	s.closed = true
	s.closeLinks()
	s.in, s.backlog, s.Transaction, s.head, s.tail, s.unsent = nil, buffer{}, nil, nil, nil, nil
	r.sessions.Remove(s.place)
	r.stats.Buffered -= s.charged
	r.Clients.Add(-1)
	r.served.Add(-1)
}

func (s *session) closeLinks() {
	for len(s.links) > 0 {
		s.links[0].close()
	}
}
