package relay

import (
	"cmp"
	"net"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/proxy/poll"
)

// Frozen is the state that a new proxy needs to take over a relay's clients. It contains passwords.
// Other versions decode it, so fields must keep their names and meanings.
type Frozen struct {
	Sessions []frozenSession
	// Scripts holds the default user's scripts.
	Scripts     []string
	UserScripts map[string][]string
	// RecordsScripts is always true. Without it, a proxy of 0.6.0 assumes that scripts are missing.
	RecordsScripts bool
	// Interrupted counts the subscriptions that ended with a TLS connection.
	Interrupted map[subscription]int
	Sequence    int
	// Synchronous is set if replies were held. A blocked command can be answered before the new proxy has a route.
	Synchronous bool
	// handshakes is not encoded.
	handshakes Handshakes
}

// Handshakes returns the TLS handshakes that Freeze kept after KeepTLS. The caller must resume or close them.
func (f Frozen) Handshakes() Handshakes { return f.handshakes }

type frozenSession struct {
	Socket uint64
	State  clientState
	// In is unprocessed input, and Out is unsent output.
	In, Out []byte
	Links   []frozenLink
	// Lacking lists the subscriptions that have no link.
	Lacking []subscription
}

type frozenLink struct {
	Socket        uint64
	Server        fleet.Addr
	Use           serverState
	Partial       []byte
	Subscriptions []subscription
	Watches       bool
	// Blocked is the command that has been blocking since Began.
	Blocked []byte
	Slot    int
	Began   time.Time
	// InEngine is set if Blocked is not a module's command.
	InEngine bool
}

// handoverProgress is a relay's part in a handover, as the old process or the new one.
type handoverProgress struct {
	// frozen is set by Freeze and Disconnect, keepsTLS by KeepTLS, and disconnecting by Disconnect.
	frozen, keepsTLS, disconnecting bool
	// interrupted is the previous process's Frozen.Interrupted, minus the restored subscriptions. PUBLISH waits for
	// them until resubscribeBy.
	interrupted   map[subscription]int
	resubscribeBy time.Time
}

// resubscribeTimeout bounds how long PUBLISH waits for the subscriptions that the handover has interrupted.
const resubscribeTimeout = 1500 * time.Millisecond

// awaitsSubscribers reports whether a message could miss a subscriber that is about to return.
func (h *handoverProgress) awaitsSubscribers(now time.Time) bool {
	return len(h.interrupted) > 0 && now.Before(h.resubscribeBy)
}

// noteSubscribed counts a subscription that a server has confirmed.
func (r *Relay) noteSubscribed(sub subscription) {
	if n := r.handover.interrupted[sub]; n > 1 {
		r.handover.interrupted[sub]--
	} else if n == 1 {
		delete(r.handover.interrupted, sub)
		r.work.changed = true
	}
}

// Freeze stops the relay at a command boundary for each client, waiting up to limit for outstanding replies. It calls
// keep to get an ID for each socket that stays open. TLS connections are closed unless KeepTLS was called.
func (r *Relay) Freeze(limit time.Duration, keep func(poll.Socket) uint64) (f Frozen) {
	r.post(func() { r.handover.frozen = true })
	until := time.Now().Add(limit)
	r.await(limit, r.drained)
	r.post(func() { // every message published through this proxy is now queued on the links
		for _, l := range r.links.all() {
			if l.owner != nil && l.head == nil && !l.transferable() {
				l.drainMessages()
			}
		}
	})
	finish := func() {
		if !r.done {
			f = r.freezeSessions(keep)
		}
	}
	r.await(time.Until(until), func() bool {
		if r.drained() {
			finish() // in the same round, before anything else can start
		}
		return r.done
	})
	r.call(finish)
	return f
}

// freezeSessions ends the relay's work and returns its state.
func (r *Relay) freezeSessions(keep func(poll.Socket) uint64) Frozen {
	r.done = true
	f := Frozen{Sequence: r.sequence, RecordsScripts: true, UserScripts: map[string][]string{}, Interrupted: map[subscription]int{}}
	f.Synchronous = r.synchronous
	if r.handover.keepsTLS {
		f.handshakes = r.releaseHandshakes()
	}
	for user, c := range r.scripts {
		if user == "" {
			f.Scripts = c.bodies()
		} else {
			f.UserScripts[user] = c.bodies()
		}
	}
	for _, s := range r.allSessions() {
		s.failOutstanding()
		for sub, l := range s.subs.links {
			if l != nil && !l.transferable() {
				f.Interrupted[sub]++
			}
		}
		if s.flush(); !s.closed && !s.ended && !s.closing && r.canHandOver(s.socket) {
			if frozen, ok := s.freeze(keep); ok {
				f.Sessions = append(f.Sessions, frozen)
			}
		}
		s.close()
	}
	return f
}

// drained reports whether closing the links that cannot be handed over would lose nothing.
func (r *Relay) drained() bool {
	cancelling := false
	for _, l := range r.links.all() {
		cancelling = l.owner != nil && !l.transferable() && l.cancelBlocked() || cancelling
	}
	return !cancelling && !slices.ContainsFunc(r.allSessions(), (*session).expectsReply)
}

// KeepTLS announces that the next run is in this process, and so can take over TLS connections too.
func (r *Relay) KeepTLS() { r.post(func() { r.handover.keepsTLS = true }) }

func (r *Relay) canHandOver(s poll.Socket) bool {
	return !poll.IsTLS(s) || r.handover.keepsTLS && poll.TLSState(s) != nil
}

// transferable reports whether a dedicated link can be handed over.
func (l *link) transferable() bool {
	return l.ready && l.usable() && !l.in.oversize && l.out.size == 0 && len(l.held.replies) == 0 &&
		l.relay.canHandOver(l.socket) && l.relay.canHandOver(l.owner.socket)
}

// expectsReply reports whether the session expects a reply shortly.
func (s *session) expectsReply() bool {
	return s.queue.head != nil && !s.blocked() ||
		slices.ContainsFunc(s.links, func(l *link) bool { return !l.ready || l.out.size > 0 || l.busy() })
}

// blocked reports whether the session is waiting only for a blocking command.
func (s *session) blocked() bool {
	r := s.queue.head
	if !r.is(blocks) {
		return false
	}
	return r.is(waitsForReplicas) || r.state == waiting || r.state == sent && r.link.usable()
}

// failOutstanding fails the requests that were not answered in time.
func (s *session) failOutstanding() {
	if r := s.queue.head; r != nil && s.blocked() {
		if r.state == sent && !r.is(repeatable) && (!r.link.transferable() || r.link.pending > 1) {
			r.link.close() // it could not be cancelled, so the client is closed too
		}
		return
	}
	for s.queue.head != nil { // completing a request can enqueue another
		for r := s.queue.head; r != nil && !s.closed; r = r.next {
			if r.state == sent {
				r.link.close()
				r = &request{next: s.queue.head}
			}
		}
		for r := s.queue.head; r != nil; r = r.next {
			if r.state != answered {
				s.failUnsent(r, "the proxy is being replaced")
			}
		}
		s.queue.unsent, s.queue.refused = nil, 0
		s.deliver()
	}
}

// freeze detaches the session's sockets. It returns false if the client cannot continue without a link that has to close.
func (s *session) freeze(keep func(poll.Socket) uint64) (frozenSession, bool) {
	f, held := frozenSession{}, s.queue.head
	if held != nil &&
		(held.is(waitsForReplicas) || held.state != sent || !held.link.transferable() || held.link.pending > 1) {
		// The next process sends it again.
		s.shortenTimeout(held)
		f.In, s.queue.head, s.queue.tail, held = held.raw, nil, nil, nil
	}
	for _, l := range slices.Clone(s.links) {
		if !l.transferable() || l.head != nil && l.head != held {
			l.head = nil
			l.close()
		}
	}
	if s.gaveUp {
		return f, false
	}
	f.In = slices.Concat(f.In, s.in.data, s.in.backlog.drain(&s.relay.pool))
	f.Out = s.out.drain(&s.relay.pool)
	on := map[*link][]subscription{}
	for _, sub := range s.subs.sorted() {
		on[s.subs.links[sub]] = append(on[s.subs.links[sub]], sub)
	}
	for _, l := range s.links {
		fl := frozenLink{Socket: keep(l.socket), Server: l.server.addr, Use: l.serverState, Partial: l.in.partial,
			Subscriptions: on[l], Watches: s.watch == l}
		if r := l.head; r != nil {
			fl.Blocked, fl.Slot, fl.Began, fl.InEngine = r.raw, r.slot, r.blockedAt, !r.is(blocksInModule)
		}
		l.socket, f.Links = nil, append(f.Links, fl)
	}
	f.Socket, f.State, f.Lacking, s.socket = keep(s.socket), s.clientState, on[nil], nil
	return f, true
}

// Thaw resumes the clients of a frozen relay. find returns the socket with an ID, or nil if it has closed.
func (r *Relay) Thaw(f Frozen, find func(uint64) net.Conn) {
	r.call(func() {
		r.sequence, r.handover.interrupted = f.Sequence, f.Interrupted
		r.synchronous = r.synchronous || f.Synchronous
		r.handover.resubscribeBy = r.now.Add(cmp.Or(r.Timeout, resubscribeTimeout))
		for _, body := range f.Scripts {
			r.cacheScript("", []byte(body), true)
		}
		for user, bodies := range f.UserScripts {
			for _, body := range bodies {
				r.cacheScript(user, []byte(body), true)
			}
		}
		for _, fs := range f.Sessions {
			if conn := find(fs.Socket); conn != nil {
				r.stats.Accepted++
				if s := r.addSession(conn, fs.State); s != nil {
					s.thaw(fs, find)
				}
			}
		}
	})
}

func (s *session) thaw(f frozenSession, find func(uint64) net.Conn) {
	r := s.relay
	s.in.data = f.In
	s.push(f.Out)
	for _, sub := range f.Lacking {
		s.subs.add(sub, nil)
	}
	for _, fl := range f.Links {
		to := r.server(fl.Server)
		to.master, to.read = to.master || !s.Reads, to.read || s.Reads
		l := &link{relay: r, key: s.keyTo(to), server: to, owner: s, ready: true, usedAt: r.now, serverState: fl.Use}
		s.links, l.Subscriptions = append(s.links, l), 0
		r.links.add(l)
		l.thaw(fl)
		if conn := find(fl.Socket); conn != nil {
			l.local = addrPort(conn.LocalAddr())
			l.socket, _ = r.Poller.Attach(conn, l)
		}
		l.key.secure = poll.IsTLS(l.socket)
		if l.socket == nil {
			l.close()
		}
	}
	s.scheduleRestore(true)
}

func (l *link) thaw(f frozenLink) {
	s := l.owner
	for _, sub := range f.Subscriptions {
		s.subs.add(sub, l)
	}
	l.in.partial = f.Partial
	if f.Watches {
		s.watch = l
	}
	if f.Blocked != nil {
		r := s.enqueue(l.relay.pool.getRequest(f.Blocked, f.Slot, blockingFlags(f.Blocked, f.InEngine)))
		r.state, r.link, r.blockedAt = sent, l, f.Began
		l.head, l.tail, l.pending, s.queue.inFlight, s.lastLink = r, r, 1, 1, l
	}
}
