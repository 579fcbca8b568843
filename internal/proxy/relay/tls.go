package relay

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/proxy/poll"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/resp"
)

// TLS is how a relay speaks to both sides. Without any it speaks clear.
type TLS struct {
	// Way leads to the servers, and ToServers is for them where it is secure.
	Way       fleet.Way
	ToServers *tls.Config
	// ToClients is for those that begin with a handshake; nil refuses them. Only: it refuses all others, but at a unix socket.
	ToClients *tls.Config
	Only      bool
}

// SetTLS counts for connections that are made from now on. Links of the other kind end when they have nothing to do.
func (r *Relay) SetTLS(t TLS) {
	for _, config := range []**tls.Config{&t.ToServers, &t.ToClients} {
		if *config != nil {
			*config = (*config).Clone()
			(*config).DynamicRecordSizingDisabled = true // see poll.Wire
		}
	}
	r.call(func() { r.tls, r.secure = t, t.Way.Secure() })
}

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

func (f dialFunc) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return f(ctx, network, address)
}

// dialer makes links as they are to be now.
func (r *Relay) dialer() redis.Dialer {
	secure := r.secure
	return redis.Network{Dialer: dialFunc(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := r.Dial(ctx, network, address)
		if tcp, ok := conn.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0) // so the kernel delivers nothing late for a proxy that was killed
		}
		if err != nil || !secure {
			return conn, err
		}
		return &poll.Wire{Conn: conn}, nil
	})}.Over(r.tls.Way, r.tls.ToServers).Dialer
}

// outdated: it is clear and should not be, or the other way round, and no command or WATCH is lost with it.
func (l *link) outdated() bool {
	return l.key.secure != l.relay.secure && l.head == nil && (l.owner == nil || l.owner.watch != l)
}

const (
	// tlsHandshake is the first byte of TLS, and tlsRefusal the alert "handshake failure".
	tlsHandshake, tlsRefusal = 0x16, "\x15\x03\x03\x00\x02\x02\x28"
	// handshakeIn is how long a client may take for it.
	handshakeIn = 10 * time.Second
)

// begins looks at the first bytes of a client, and tells whether they are commands.
func (s *session) begins(first []byte) bool {
	r, encrypted := s.relay, first[0] == tlsHandshake
	if encrypted {
		r.stats.Encrypted++
	}
	switch {
	case encrypted && r.tls.ToClients != nil:
		s.shakeHands(slices.Clone(first))
	case encrypted:
		s.push([]byte(tlsRefusal))
		s.closing = true
		r.shutOut(nil, errors.New("it began with TLS, and the proxy has no certificate for this group"))
	case r.tls.Only && !s.Socket:
		s.quit(resp.Error("ERR redfleet proxy: this port takes TLS alone"))
		r.shutOut(nil, errors.New("it spoke clear"))
	default:
		return true
	}
	return false
}

// shakeHands ends the session, and admits its client anew after a handshake, which holds up no other. Meanwhile it counts as one.
func (s *session) shakeHands(first []byte) {
	r, st, config := s.relay, s.state, s.relay.tls.ToClients
	file := os.NewFile(uintptr(s.socket.Detach()), "client")
	s.socket, st.Spoke = nil, true
	s.close()
	r.Clients.Add(1)
	r.dials.Go(func() {
		ctx, cancel := context.WithTimeout(r.ctx, handshakeIn)
		defer cancel()
		var secure *tls.Conn
		var from net.Addr
		conn, err := net.FileConn(file)
		if _ = file.Close(); err == nil {
			secure, from = tls.Server(&poll.Wire{Conn: conn, Unread: first}, config), conn.RemoteAddr()
			if err = secure.HandshakeContext(ctx); err != nil {
				_ = conn.Close()
			}
		}
		r.post(func() {
			if r.Clients.Add(-1); err != nil {
				r.shutOut(from, err)
			} else {
				r.admit(secure, st)
			}
		})
	})
}

// shutOut counts a client that was refused, and says why once a minute at most.
func (r *Relay) shutOut(from net.Addr, why error) {
	if r.stats.Uncertified++; r.now.Sub(r.toldOfShutOut) < time.Minute || errors.Is(why, io.EOF) || r.ctx.Err() != nil {
		return
	}
	log := r.Log.WithError(why)
	if r.toldOfShutOut = r.now; from != nil {
		log = log.WithField("client", from.String())
	}
	log.Warn("a client was refused")
}
