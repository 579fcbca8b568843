package relay

import (
	"cmp"
	"net"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/proxy/poll"
)

// Frozen is the state that a new proxy needs to take over a relay's clients. It contains passwords.
// Other versions decode it, so fields must keep their names and meanings.
type Frozen struct {
	Sessions []frozenSession
	// Scripts holds the default user's scripts. RecordsScripts is false if the sending version did
	// not record all scripts.
	Scripts        []string
	UserScripts    map[string][]string
	RecordsScripts bool
	// Interrupted counts the subscriptions that ended with a TLS connection.
	Interrupted map[subscription]int
	Sequence    int
}

type frozenSession struct {
	Socket uint64
	State  state
	// In is unprocessed input, and Out is unsent output.
	In, Out []byte
	Links   []frozenLink
	// Lacking are the subscriptions that have no link.
	Lacking []subscription
}

type frozenLink struct {
	Socket        uint64
	Server        fleet.Addr
	Use           use
	Partial       []byte
	Subscriptions []subscription
	Watches       bool
	// Blocked is the command that has been blocking since Began.
	Blocked []byte
	Slot    int
	Began   time.Time
}

// Freeze stops the relay at a command boundary for each client, waiting up to limit for outstanding
// replies. It calls keep to get an ID for each socket that stays open. TLS connections are closed
// unless KeepTLS was called.
func (r *Relay) Freeze(limit time.Duration, keep func(poll.Socket) uint64) (f Frozen) {
	r.post(func() { r.frozen = true })
	until := time.Now().Add(limit)
	r.await(limit, r.settled)
	r.post(func() { // all that was published through this proxy is now queued on the links
		for _, l := range all[*link](&r.links) {
			if l.owner != nil && l.head == nil && !l.transferable() {
				l.drainMessages()
			}
		}
	})
	r.await(time.Until(until), r.settled)
	r.call(func() {
		r.done, f.Sequence, f.RecordsScripts, f.UserScripts = true, r.sequence, true, map[string][]string{}
		f.Interrupted = map[subscription]int{}
		for user, k := range r.scripts {
			if user == "" {
				f.Scripts = k.bodies()
			} else {
				f.UserScripts[user] = k.bodies()
			}
		}
		for _, s := range all[*session](&r.sessions) {
			s.settleAll()
			for sub, l := range s.subscriptions {
				if l != nil && !l.transferable() {
					f.Interrupted[sub]++
				}
			}
			if s.flush(); !s.closed && !s.ended && !s.closing && r.keeps(s.socket) {
				f.Sessions = append(f.Sessions, s.freeze(keep))
			}
			s.close()
		}
	})
	return f
}

// settled reports whether closing the links that cannot be handed over would lose nothing.
func (r *Relay) settled() bool {
	cancelling := false
	for _, l := range all[*link](&r.links) {
		cancelling = l.owner != nil && !l.transferable() && l.cancelBlocked() || cancelling
	}
	return !cancelling && !slices.ContainsFunc(all[*session](&r.sessions), (*session).unsettled)
}

// KeepTLS announces that the next run is in this process, and so can take over TLS connections too.
func (r *Relay) KeepTLS() { r.post(func() { r.keepsTLS = true }) }

func (r *Relay) keeps(s poll.Socket) bool {
	return !poll.Secure(s) || r.keepsTLS && poll.TLSState(s) != nil
}

// transferable reports whether a session's own link can be handed over.
func (l *link) transferable() bool {
	return l.ready && l.usable() && !l.oversize && l.out.size == 0 && l.relay.keeps(l.socket) && l.relay.keeps(l.owner.socket)
}

// unsettled reports whether the session expects a reply shortly.
func (s *session) unsettled() bool {
	return s.head != nil && !s.blocked() || slices.ContainsFunc(s.links, func(l *link) bool { return !l.ready || l.out.size > 0 || l.busy() })
}

// blocked reports whether the session is waiting only for a blocking command.
func (s *session) blocked() bool {
	r := s.head
	return r.is(blocks) && (r.is(confirms) || r.state == sent && r.link.usable() || r.state == waiting)
}

// settleAll fails the requests that were not answered in time.
func (s *session) settleAll() {
	if r := s.head; r != nil && s.blocked() {
		if r.state == sent && !r.is(harmless) && (!r.link.transferable() || r.link.pending > 1) {
			r.link.close() // it could not be cancelled, so the client is closed too
		}
		return
	}
	for s.head != nil { // completing a request can enqueue another
		for r := s.head; r != nil && !s.closed; r = r.next {
			if r.state == sent {
				r.link.close()
				r = &request{next: s.head}
			}
		}
		for r := s.head; r != nil; r = r.next {
			if r.state != answered {
				s.failUnsent(r, "the proxy is being replaced")
			}
		}
		s.unsent, s.refused = nil, 0
		s.deliver()
	}
}

func (s *session) freeze(keep func(poll.Socket) uint64) frozenSession {
	f, held := frozenSession{}, s.head
	if held != nil && (held.is(confirms) || held.state != sent || !held.link.transferable() || held.link.pending > 1) {
		// The next process sends it again.
		s.shorten(held)
		f.In, s.head, s.tail, held = held.raw, nil, nil, nil
	}
	for _, l := range slices.Clone(s.links) {
		if !l.transferable() || l.head != nil && l.head != held {
			l.head = nil
			l.close()
		}
	}
	if t := s.Transaction; t != nil && t.Unanswered { // an earlier release would never answer it
		s.push([]byte(resp.OK))
		t.Unanswered = false
	}
	f.In, f.Out = slices.Concat(f.In, s.in, s.backlog.bytes(&s.relay.spare)), s.out.bytes(&s.relay.spare)
	on := map[*link][]subscription{}
	for _, sub := range s.listed() {
		on[s.subscriptions[sub]] = append(on[s.subscriptions[sub]], sub)
	}
	for _, l := range s.links {
		fl := frozenLink{Socket: keep(l.socket), Server: l.server.addr, Use: l.use, Partial: l.partial, Subscriptions: on[l], Watches: s.watch == l}
		if r := l.head; r != nil {
			fl.Blocked, fl.Slot, fl.Began = r.raw, r.slot, r.began
		}
		l.socket, f.Links = nil, append(f.Links, fl)
	}
	f.Socket, f.State, f.Lacking, s.socket = keep(s.socket), s.state, on[nil], nil
	return f
}

// resubscribeIn bounds how long PUBLISH waits for the subscriptions that the handover has interrupted.
const resubscribeIn = 1500 * time.Millisecond

// awaitsSubscribers reports whether a message could miss a subscriber that is about to return.
func (r *Relay) awaitsSubscribers() bool {
	return len(r.interrupted) > 0 && r.now.Before(r.resubscribeBy)
}

// noteSubscribed counts a subscription that a server has confirmed.
func (r *Relay) noteSubscribed(sub subscription) {
	if n := r.interrupted[sub]; n > 1 {
		r.interrupted[sub]--
	} else if n == 1 {
		delete(r.interrupted, sub)
		r.changed = true
	}
}

// Thaw resumes the clients of a frozen relay. find returns the socket with an ID, or nil if it has
// closed.
func (r *Relay) Thaw(f Frozen, find func(uint64) net.Conn) {
	r.call(func() {
		r.sequence, r.interrupted, r.resubscribeBy = f.Sequence, f.Interrupted, r.now.Add(cmp.Or(r.Timeout, resubscribeIn))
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
				fs.State.Scripts.Incomplete = fs.State.Scripts.Incomplete || !f.RecordsScripts
				if s := r.admit(conn, fs.State); s != nil {
					s.thaw(fs, find)
				}
			}
		}
	})
}

func (s *session) thaw(f frozenSession, find func(uint64) net.Conn) {
	r := s.relay
	s.in = f.In
	s.push(f.Out)
	for _, sub := range f.Lacking {
		s.note(sub, nil)
	}
	for _, fl := range f.Links {
		to := r.server(fl.Server)
		to.master, to.read = to.master || !s.Reads, to.read || s.Reads
		l := &link{relay: r, key: s.keyTo(to), server: to, owner: s, ready: true, used: r.now, use: fl.Use}
		l.place, s.links, l.Subscriptions = r.links.PushBack(l), append(s.links, l), 0
		to.links++
		l.resume(fl)
		if conn := find(fl.Socket); conn != nil {
			l.socket, _ = r.Poller.Attach(conn, l)
		}
		if l.key.secure = poll.Secure(l.socket); l.socket == nil {
			l.close()
		}
	}
	s.miss(true)
}

func (l *link) resume(f frozenLink) {
	s := l.owner
	for _, sub := range f.Subscriptions {
		s.note(sub, l)
	}
	if l.partial = f.Partial; f.Watches {
		s.watch = l
	}
	if f.Blocked != nil {
		r := s.enqueue(l.relay.spare.request(f.Blocked, f.Slot, blocking(f.Blocked)))
		r.state, r.link, r.began = sent, l, f.Began
		l.head, l.tail, l.pending, s.open, s.last = r, r, 1, 1, l
	}
}
