package relay

import (
	"context"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/resp"
)

const (
	// mostGreeting is how many links are being made at one time: no herd falls upon a new master.
	mostGreeting = 32
	// greetIn is how long a server may take to take a link.
	greetIn = 3 * time.Second
	// idleFor is how long a link is kept that has no use.
	idleFor = 10 * time.Second
	// answerIn is how long a server that has lost its part may take to answer what it was sent before.
	answerIn = 200 * time.Millisecond
	// Late is how long after the end of its route the last write can reach a master: what its machine has not
	// acknowledged within answerIn is dropped.
	Late = answerIn + 2*tidyEvery
)

// linkTo is the session's link for a request; nil where none can be made now. A session that has links of its own
// uses those for all: it is likely to need them again.
func (s *session) linkTo(to *server, r *request) *link {
	switch {
	case r.is(checks):
		return s.relay.sharedLink(linkKey{server: to})
	case !r.is(common) && (r.is(own) || len(s.links) > 0 || len(s.Modes) > 0):
		return s.ownLink(to)
	}
	key := linkKey{to, s.Login, s.Reads}
	if l := s.last; l != nil && l.key == key && l.owner == nil && l.usable() {
		return l
	}
	return s.relay.sharedLink(key)
}

func (l *link) usable() bool { return !l.closed && l.retired.IsZero() }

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
	l := s.relay.dial(linkKey{to, s.Login, s.Reads}, s)
	if l != nil {
		s.links = append(s.links, l)
	}
	return l
}

// dial begins a link; nil where it is not the time for one.
func (r *Relay) dial(key linkKey, owner *session) *link {
	if r.greeting >= mostGreeting || r.now.Before(key.server.rests) || r.ctx.Err() != nil {
		return nil
	}
	l := &link{relay: r, key: key, server: key.server, owner: owner, used: r.now}
	l.place = r.links.PushBack(l)
	r.greeting++
	r.dials.Go(func() {
		ctx, cancel := context.WithTimeout(r.ctx, greetIn)
		defer cancel()
		conn, err := r.Dial(ctx, "tcp", key.server.addr.String())
		r.post(func() { l.connect(conn, err) })
	})
	return l
}

func (l *link) connect(conn net.Conn, err error) {
	switch {
	case err == nil && l.closed:
		_ = conn.Close()
	case err == nil:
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

// greet makes of a new link what its sessions take it for. No request of theirs is sent before the server has
// agreed, so none is carried out in another database, or is lost with a link that never worked.
func (l *link) greet() {
	r, as := l.relay, l.key.login
	if as.In {
		l.adjust(login{Protocol: resp.V2}, as)
		if l.key.reads && r.Cluster {
			l.insist(resp.Command("READONLY"))
		}
		if l.owner != nil {
			l.owner.dress(l)
		} else {
			l.tell(resp.Command("CLIENT", "SETNAME", "redfleet-proxy-"+r.Name))
		}
		if !l.server.scripted && as.User == "" {
			r.scripts.load(l)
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
	l.server.scripted = l.server.scripted || l.key.login.In && l.key.login.User == ""
	r.greeting--
}

// insist sends a command without which the link is of no use.
func (l *link) insist(command []byte) {
	l.tell(command).finish = func(reply []byte) []byte {
		if !resp.Failed(reply) {
			return nil
		}
		text, as := resp.Text(reply), l.key.login
		l.breaks(errors.New(text))
		switch {
		case !strings.HasPrefix(text, "WRONGPASS"):
		case as.User == "":
			l.relay.Watcher.Refused()
		default:
			l.relay.logOut(as)
		}
		return nil
	}
}

// tidy ends the links that are of no use, and those by which a write could reach a master late.
func (r *Relay) tidy() {
	r.tidied = r.now
	lapsed := !r.leased && r.now.Sub(r.route.Until) >= answerIn
	for _, l := range all[*link](&r.links) {
		switch idle := r.now.Sub(l.used); {
		case l.closed:
		case !l.ready && idle >= greetIn:
			l.breaks(errors.New("it does not answer"))
		case !l.retired.IsZero() && r.now.Sub(l.retired) >= answerIn:
			l.close()
		case l.ready && l.head != nil && lapsed && idle >= answerIn && !l.key.reads && l.key.login.In && l.socket.Undelivered():
			l.close()
		case l.writes:
			l.unclog()
		case l.head != nil && !l.key.login.In && l.server.addr != r.route.Login && r.route.Login.Port != 0:
			l.close() // another server judges passwords
		case l.head == nil && idle >= idleFor && !l.needed():
			l.close()
		}
	}
}

// unclog goes on with writes that the end of a route has held up, or takes them back where that lasts.
func (l *link) unclog() {
	if l.relay.leased {
		l.stir()
	} else if l.head.end > l.written {
		l.close()
	}
}

// needed: something would be lost with it.
func (l *link) needed() bool {
	s := l.owner
	return s != nil && (l.Subscriptions > 0 || l.Monitors || l.Named || s.watch == l || s.Tracks != untracked)
}
