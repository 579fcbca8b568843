package relay

import (
	"cmp"
	"context"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
)

const (
	// mostGreeting limits concurrent dials, to protect a new master from a thundering herd.
	mostGreeting = 32
	// greetIn is the timeout for establishing a link.
	greetIn = 3 * time.Second
)

// linkTo returns the link for a request, or nil if none can be opened now. A session with dedicated
// links uses them for everything, since it will probably need them again.
func (s *session) linkTo(to *server, r *request) *link {
	switch {
	case r.is(checks):
		return s.relay.judgeOf(to)
	case !r.is(common) && (r.is(own) || len(s.links) > 0 || len(s.Modes) > 0 || s.relay.unshared):
		return s.ownLink(to)
	}
	key := s.keyTo(to)
	if l := s.last; l != nil && l.key == key && l.owner == nil && l.usable() {
		return l
	}
	return s.relay.sharedLink(key)
}

// judges is the number of links for concurrent password checks.
const judges = 8

// judgeOf returns an idle link for a password check, or nil. Newer Redis versions do not answer a
// wrong password while another reply is buffered, so a pipelined check could receive the next
// check's OK (hazard E6).
func (r *Relay) judgeOf(to *server) *link {
	for lane := range judges {
		if l := r.sharedLink(linkKey{server: to, lane: lane, secure: r.secure}); l == nil || l.head == nil {
			return l
		}
	}
	return nil
}

func (l *link) usable() bool { return !l.closed && l.retired.IsZero() }

func (s *session) keyTo(to *server) linkKey {
	return linkKey{server: to, login: s.Login, reads: s.Reads, secure: s.relay.secure}
}

func (r *Relay) sharedLink(key linkKey) *link {
	if l := r.shared[key]; l != nil {
		return l
	}
	l := r.dial(key, nil)
	if l != nil {
		r.shared[key] = l
	}
	return l
}

func (s *session) ownLink(to *server) *link {
	for _, l := range s.links {
		if l.server == to && l.usable() {
			return l
		}
	}
	l := s.relay.dial(s.keyTo(to), s)
	if l != nil {
		s.links = append(s.links, l)
	}
	return l
}

// dial starts opening a link. It returns nil if throttled or shutting down.
func (r *Relay) dial(key linkKey, owner *session) *link {
	if r.greeting >= mostGreeting || r.now.Before(key.server.rests) || r.ctx.Err() != nil {
		return nil
	}
	l := &link{relay: r, key: key, server: key.server, owner: owner, used: r.now}
	l.place = r.links.PushBack(l)
	r.greeting++
	key.server.links++
	via := r.dialer()
	r.dials.Go(func() {
		ctx, cancel := context.WithTimeout(r.ctx, cmp.Or(r.Timeout, greetIn))
		defer cancel()
		conn, err := via.DialContext(ctx, "tcp", key.server.addr.String())
		r.post(func() { l.connect(conn, err) })
	})
	return l
}

func (l *link) connect(conn net.Conn, err error) {
	switch {
	case err == nil && l.closed:
		_ = conn.Close()
	case err == nil:
		l.connected = l.relay.now
		l.socket, err = l.relay.Poller.Attach(conn, l)
	}
	if op := (*net.OpError)(nil); errors.As(err, &op) {
		err = op.Err
	}
	switch {
	case err != nil:
		l.breaks(err)
	case !l.closed:
		l.greet()
	}
}

// greet logs in a new link and sets up its state. Client requests wait for the server's
// confirmation, so none runs in the wrong database or is lost on a link that never worked.
func (l *link) greet() {
	r, as := l.relay, l.key.login
	if as.In {
		l.logIn(as)
		if l.owner != nil {
			l.owner.dress(l)
		} else if as.User != string(fleet.ForProxy) {
			l.tell(resp.Command("CLIENT", "SETNAME", "redfleet-proxy-"+r.Name))
		}
	}
	if l.tail == nil {
		l.greeted()
		return
	}
	l.tail.finish = after(l.tail.finish, l.greeted)
}

func (l *link) greeted() {
	if l.closed {
		return
	}
	r := l.relay
	l.ready, l.server.why, r.changed = true, "", true
	r.greeting--
}

// insist sends a required setup command, and closes the link unless the reply is OK or a map.
func (l *link) insist(command []byte) {
	as := l.key.login
	l.tell(command).finish = func(reply []byte) []byte {
		if string(reply) == resp.OK || reply[0] == '%' || reply[0] == '*' {
			return nil
		}
		text := resp.Text(reply)
		l.breaks(errors.New(text))
		switch {
		case !strings.HasPrefix(text, "WRONGPASS"):
		case as.User == "", as.User == string(fleet.ForProxy):
			l.relay.Watcher.Refused()
		default:
			l.relay.logOut(as)
		}
		return nil
	}
}
