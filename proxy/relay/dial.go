package relay

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/ha/traffic"
)

const (
	// maxConnecting limits concurrent dials, to protect a new master from a thundering herd.
	maxConnecting = 32
	// connectTimeout is the timeout for establishing a link.
	connectTimeout = 3 * time.Second
)

// linkSet holds a relay's links.
type linkSet struct {
	list   list.List
	shared map[linkKey]*link
	// connecting counts the links that are not ready yet.
	connecting int
}

// all returns a copy of the list, so links can close during iteration.
func (ls *linkSet) all() []*link { return valuesOf[*link](&ls.list) }

func (ls *linkSet) add(l *link) {
	l.element = ls.list.PushBack(l)
	if !l.ready {
		ls.connecting++
	}
	l.server.links++
}

func (ls *linkSet) remove(l *link) {
	if ls.list.Remove(l.element); !l.ready {
		ls.connecting--
	}
	l.server.links--
	ls.unshare(l)
}

// unshare stops offering a shared link to sessions.
func (ls *linkSet) unshare(l *link) {
	if ls.shared[l.key] == l {
		delete(ls.shared, l.key)
	}
}

// linkTo returns the link for a request, or nil if none can be opened now. A session with dedicated
// links uses them for everything, since it will probably need them again.
func (s *session) linkTo(to *server, r *request) *link {
	switch {
	case r.is(checksPassword):
		return s.relay.idleAuthLink(to)
	case !r.is(shared) && (r.is(dedicated) || len(s.links) > 0 || len(s.Modes) > 0 || s.relay.noSharing):
		return s.dedicatedLink(to)
	}
	key := s.keyTo(to)
	if l := s.lastLink; l != nil && l.key == key && l.owner == nil && l.usable() {
		return l
	}
	return s.relay.sharedLink(key)
}

// authLinks is the number of links for concurrent password checks.
const authLinks = 8

// idleAuthLink returns an idle link for a password check, or nil. Newer Redis versions do not answer a wrong password
// while another reply is buffered, so a pipelined check could receive the next check's OK (hazard E6).
func (r *Relay) idleAuthLink(to *server) *link {
	for lane := range authLinks {
		if l := r.sharedLink(linkKey{server: to, lane: lane, secure: r.tls.secure}); l == nil || l.head == nil {
			return l
		}
	}
	return nil
}

func (l *link) usable() bool { return !l.closed && l.retiredAt.IsZero() }

func (s *session) keyTo(to *server) linkKey {
	return linkKey{server: to, login: s.Login, reads: s.Reads, secure: s.relay.tls.secure}
}

func (r *Relay) sharedLink(key linkKey) *link {
	if l := r.links.shared[key]; l != nil {
		return l
	}
	l := r.dial(key, nil)
	if l != nil {
		r.links.shared[key] = l
	}
	return l
}

func (s *session) dedicatedLink(to *server) *link {
	for _, l := range s.links {
		if l.server == to && l.usable() {
			return l
		}
	}
	if s.leavesState() {
		s.gaveUp = s.gaveUp || s.queue.inFlight == 0
		return nil
	}
	l := s.relay.dial(s.keyTo(to), s)
	if l != nil {
		s.links = append(s.links, l)
	}
	return l
}

// dial starts opening a link. It returns nil if throttled or shutting down.
func (r *Relay) dial(key linkKey, owner *session) *link {
	if r.links.connecting >= maxConnecting || r.now.Before(key.server.retryAt) || r.ctx.Err() != nil {
		return nil
	}
	l := &link{relay: r, key: key, server: key.server, owner: owner, usedAt: r.now}
	r.links.add(l)
	via := r.dialer()
	r.dials.Go(func() {
		ctx, cancel := context.WithTimeout(r.ctx, cmp.Or(r.Timeout, connectTimeout))
		defer cancel()
		conn, err := via.DialContext(ctx, "tcp", key.server.addr.String())
		r.post(func() { l.finishDial(conn, err) })
	})
	return l
}

func (l *link) finishDial(conn net.Conn, err error) {
	switch {
	case err == nil && l.closed:
		_ = conn.Close()
	case err == nil:
		l.connectedAt, l.local = l.relay.now, addrPort(conn.LocalAddr())
		for _, sm := range l.relay.samples {
			sm.addLink(l)
		}
		l.socket, err = l.relay.Poller.Attach(conn, l)
	}
	if op := (*net.OpError)(nil); errors.As(err, &op) {
		err = op.Err
	}
	switch {
	case err != nil:
		l.fail(err)
	case !l.closed:
		l.startHandshake()
	}
}

// startHandshake logs in a new link and sets up its state. Client requests wait for the server's
// confirmation, so none runs in the wrong database or is lost on a link that never worked.
func (l *link) startHandshake() {
	r, as := l.relay, l.key.login
	if as.In {
		l.logIn(as)
		if l.owner != nil {
			l.owner.replayClientState(l)
		} else if as.User != string(fleet.ForProxy) {
			l.sendInternal(resp.Command("CLIENT", "SETNAME", traffic.LinkPrefix+r.Name))
			l.learnSeparator()
		}
	}
	if l.tail == nil {
		l.finishHandshake()
		return
	}
	l.tail.finish = chainFinish(l.tail.finish, l.finishHandshake)
}

func (l *link) finishHandshake() {
	if l.closed {
		return
	}
	r := l.relay
	l.ready, l.server.lastError, r.work.changed = true, "", true
	r.links.connecting--
}

// sendRequired sends a required setup command, and closes the link unless the reply is OK or a map.
func (l *link) sendRequired(command []byte) {
	as := l.key.login
	l.sendInternal(command).finish = func(reply []byte) []byte {
		if string(reply) == resp.OK || reply[0] == '%' || reply[0] == '*' {
			return nil
		}
		text := resp.Text(reply)
		l.fail(errors.New(text))
		switch {
		case !strings.HasPrefix(text, "WRONGPASS"):
		case as.User == "", as.User == string(fleet.ForProxy):
			l.relay.Watcher.PasswordRejected()
		default:
			l.relay.logOut(as)
		}
		return nil
	}
}
