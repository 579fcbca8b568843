package relay

import (
	"net"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/proxy/poll"
)

// Frozen is all that another run of the proxy needs to go on with a relay's clients. It holds passwords.
// Another release reads it, so a field keeps its name and meaning.
type Frozen struct {
	Sessions []frozenSession
	Scripts  []string
	Sequence int
}

type frozenSession struct {
	Socket uint64
	State  state
	// In is what it has sent and is not read yet, Out what it is to get.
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
	// Blocked is the command that its server holds, since Began.
	Blocked []byte
	Slot    int
	Began   time.Time
}

// Freeze ends the relay between two commands of each client. It reads no more commands, and waits so long for
// the replies to the others. keep is given each socket that is to stay open, and names it. Those with TLS end.
func (r *Relay) Freeze(limit time.Duration, keep func(poll.Socket) uint64) (f Frozen) {
	r.post(func() { r.frozen = true })
	r.await(limit, func() bool { return !slices.ContainsFunc(all[*session](&r.sessions), (*session).unsettled) })
	r.call(func() {
		r.done, f.Scripts, f.Sequence = true, r.scripts.bodies, r.sequence
		for _, s := range all[*session](&r.sessions) {
			s.settleAll()
			if s.flush(); !s.closed && !s.ended && !s.closing && !poll.Secure(s.socket) {
				f.Sessions = append(f.Sessions, s.freeze(keep))
			}
			s.close()
		}
	})
	return f
}

// unsettled: it waits for a reply that is about to come.
func (s *session) unsettled() bool {
	return s.head != nil && !s.blocked() || slices.ContainsFunc(s.links, func(l *link) bool { return !l.ready || l.out.size > 0 || l.busy() })
}

// blocked: all that it waits for is one command that blocks.
func (s *session) blocked() bool {
	r := s.head
	return r.is(blocks) && (r.is(confirms) || r.state == sent && r.link.usable() || r.state == waiting)
}

// settleAll answers what no server has answered in time.
func (s *session) settleAll() {
	if s.head != nil && s.blocked() {
		return
	}
	for s.head != nil { // the end of one can bring another
		for r := s.head; r != nil && !s.closed; r = r.next {
			if r.state == sent {
				r.link.close()
				r = &request{next: s.head}
			}
		}
		for r := s.head; r != nil; r = r.next {
			if r.state != answered {
				s.fail(r, s.relay.unsent("the proxy is being replaced"))
			}
		}
		s.unsent, s.refused = nil, 0
		s.deliver()
	}
}

func (s *session) freeze(keep func(poll.Socket) uint64) frozenSession {
	f, held := frozenSession{}, s.head
	if held != nil && (held.is(confirms) || held.state != sent) { // the next run sends it anew
		s.shorten(held)
		f.In, s.head, s.tail, held = held.raw, nil, nil, nil
	}
	for _, l := range slices.Clone(s.links) {
		if !l.ready || !l.usable() || l.key.secure || l.oversize || l.out.size > 0 || l.head != nil && (l.head != held || l.pending > 1) {
			l.head = nil
			l.close()
		}
	}
	f.In, f.Out = slices.Concat(f.In, s.in, s.backlog.bytes(&s.relay.spare)), s.out.bytes(&s.relay.spare)
	on := map[*link][]subscription{}
	for _, sub := range s.listed() {
		on[s.subscriptions[sub]] = append(on[s.subscriptions[sub]], sub)
	}
	for _, l := range s.links {
		fl := frozenLink{Socket: keep(l.socket), Server: l.server.addr, Use: l.use, Partial: l.partial, Subscriptions: on[l], Watches: s.watch == l}
		if r := l.head; r != nil {
			fl.Blocked, fl.Slot, fl.Began, held = r.raw, r.slot, r.began, nil
		}
		l.socket, f.Links = nil, append(f.Links, fl)
	}
	if held != nil {
		f.Out = append(f.Out, inDoubt...)
	}
	f.Socket, f.State, f.Lacking, s.socket = keep(s.socket), s.state, on[nil], nil
	return f
}

// Thaw goes on with the clients of an earlier run. find gives a socket by its name, or nil where it has ended since.
func (r *Relay) Thaw(f Frozen, find func(uint64) net.Conn) {
	r.call(func() {
		r.sequence = f.Sequence
		for _, body := range f.Scripts {
			r.scripts.add([]byte(body), 1)
		}
		for _, fs := range f.Sessions {
			if conn := find(fs.Socket); conn != nil {
				r.stats.Accepted++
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
		l.key.secure = false // no other is handed over
		l.resume(fl)
		if conn := find(fl.Socket); conn != nil {
			l.socket, _ = r.Poller.Attach(conn, l)
		}
		if l.socket == nil {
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
