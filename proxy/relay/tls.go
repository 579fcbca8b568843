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
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/proxy/poll"
)

// TLS configures client and server connections. The zero value is plaintext.
type TLS struct {
	// Way is the servers' TLS mode. ToServers is used if it is secure.
	Way       fleet.Way
	ToServers *tls.Config
	// ToClients serves TLS clients; nil rejects them. Only rejects plaintext clients, except on a
	// Unix socket.
	ToClients *tls.Config
	Only      bool
}

// SetTLS applies t to new connections. Links in the other mode close once idle.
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

// dialer returns a dialer for the current TLS mode.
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

// outdated reports whether the link has the wrong TLS mode and can close without losing a command
// or WATCH.
func (l *link) outdated() bool {
	return l.key.secure != l.relay.secure && l.head == nil && (l.owner == nil || l.owner.watch != l)
}

const (
	// tlsHandshake is the first byte of TLS, and tlsRefusal the alert "handshake failure".
	tlsHandshake, tlsRefusal = 0x16, "\x15\x03\x03\x00\x02\x02\x28"
	// handshakeIn is the client handshake timeout.
	handshakeIn = 10 * time.Second
)

// begins inspects a client's first bytes and reports whether to parse them as commands.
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
		r.shutOut(nil, errors.New("the client used TLS, but the proxy has no certificate for this group"))
	case r.tls.Only && !s.Socket:
		s.quit(resp.Error("ERR redfleet proxy: this port requires TLS"))
		r.shutOut(nil, errors.New("the client used plaintext"))
	default:
		return true
	}
	return false
}

// shakeHands closes the session, performs the TLS handshake in the background, and readmits the
// client, which counts toward the limit throughout.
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

// shutOut counts a rejected client and logs the reason at most once a minute.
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
