package relay

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"maps"
	"net"
	"net/netip"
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
	// Mode is the servers' TLS mode. ToServers is used if it is secure.
	Mode      fleet.TLSMode
	ToServers *tls.Config
	// ToClients serves TLS clients; nil rejects them. Required rejects plaintext clients, except on a Unix socket.
	ToClients *tls.Config
	Required  bool
	// NamesOnly means that the certificate may lack the proxies' IP addresses, so clients are given host names.
	NamesOnly bool
}

// tlsState is the current TLS configuration. secure is true if links use TLS.
type tlsState struct {
	TLS
	secure bool
}

// SetTLS applies t to new connections. Links in the other mode close once idle, and so do plaintext clients when TLS
// becomes required.
func (r *Relay) SetTLS(t TLS) {
	for _, config := range []**tls.Config{&t.ToServers, &t.ToClients} {
		if *config != nil {
			*config = (*config).Clone()
			(*config).DynamicRecordSizingDisabled = true // see poll.Wire
		}
	}
	r.call(func() {
		if t.Required && !r.tls.Required {
			for _, s := range r.plaintextSessions() {
				s.closing, s.in.data = true, nil
				s.markDirty()
			}
		}
		r.tls = tlsState{t, t.Mode.Secure()}
	})
}

// plaintextSessions returns the sessions that have sent commands over the network without TLS.
func (r *Relay) plaintextSessions() []*session {
	return slices.DeleteFunc(r.allSessions(), func(s *session) bool {
		return !s.Spoke || s.Socket || s.socket == nil || poll.TLSState(s.socket) != nil
	})
}

// PlaintextClients returns the sorted hosts of the clients that use no TLS.
func (r *Relay) PlaintextClients() []string {
	hosts := map[netip.Addr]bool{}
	r.call(func() {
		for _, s := range r.plaintextSessions() {
			hosts[s.remote.Addr().Unmap()] = true
		}
	})
	var names []string
	for _, host := range slices.SortedFunc(maps.Keys(hosts), netip.Addr.Compare) {
		names = append(names, host.String())
	}
	return names
}

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

func (f dialFunc) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return f(ctx, network, address)
}

// dialer returns a dialer for the current TLS mode.
func (r *Relay) dialer() redis.Dialer {
	secure := r.tls.secure
	return redis.Network{Dialer: dialFunc(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := r.Dial(ctx, network, address)
		if tcp, ok := conn.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0) // so the kernel delivers nothing late for a proxy that was killed
		}
		if err != nil || !secure {
			return conn, err
		}
		return &poll.Wire{Conn: conn}, nil
	})}.Over(r.tls.Mode, r.tls.ToServers).Dialer
}

// tlsOutdated reports whether the link has the wrong TLS mode and can close without losing a command or WATCH.
func (l *link) tlsOutdated() bool {
	return l.key.secure != l.relay.tls.secure && l.head == nil && (l.owner == nil || l.owner.watch != l)
}

const (
	// tlsHandshake is the first byte of TLS, and tlsRefusal the alert "handshake failure".
	tlsHandshake, tlsRefusal = 0x16, "\x15\x03\x03\x00\x02\x02\x28"
	// handshakeTimeout is the client handshake timeout.
	handshakeTimeout = 10 * time.Second
)

// detectTLS inspects a client's first bytes and reports whether to parse them as commands.
func (s *session) detectTLS(first []byte) bool {
	r, encrypted := s.relay, first[0] == tlsHandshake
	if encrypted {
		r.stats.Encrypted++
	}
	switch {
	case encrypted && r.tls.ToClients != nil:
		s.startTLS(slices.Clone(first))
	case encrypted:
		s.push([]byte(tlsRefusal))
		s.closing = true
		r.rejectTLSClient(nil, errors.New("the client used TLS, but the proxy has no certificate for this group"))
	case r.tls.Required && !s.Socket:
		s.closeWithReply(resp.Error("ERR redfleet proxy: this port requires TLS"))
		r.rejectTLSClient(nil, errors.New("the client used plaintext"))
	default:
		return true
	}
	return false
}

// startTLS closes the session and starts the TLS handshake, after which the client gets a new session.
func (s *session) startTLS(first []byte) {
	r, st := s.relay, s.clientState
	file := os.NewFile(uintptr(s.socket.Detach()), "client")
	defer file.Close()
	s.socket, st.Spoke = nil, true
	s.close()
	conn, err := net.FileConn(file)
	if err != nil {
		r.rejectTLSClient(nil, err)
		return
	}
	_ = conn.SetDeadline(r.now.Add(handshakeTimeout)) // fails only on a closed connection
	r.awaitHandshake(tls.Server(&poll.Wire{Conn: conn, Unread: first}, r.tls.ToClients), st)
}

// Handshakes holds the clients whose TLS handshake is in progress. A handshake continues without a relay, so another
// relay in the same process can take it over.
type Handshakes map[*tls.Conn]clientState

// Close disconnects the clients.
func (h Handshakes) Close() {
	for conn := range h {
		_ = conn.NetConn().Close()
	}
}

// ResumeHandshakes takes over the handshakes of a frozen relay.
func (r *Relay) ResumeHandshakes(h Handshakes) {
	r.call(func() {
		for conn, st := range h {
			r.awaitHandshake(conn, st)
		}
	})
}

// awaitHandshake admits a client once its handshake is complete. The client counts toward the limit meanwhile.
func (r *Relay) awaitHandshake(conn *tls.Conn, st clientState) {
	r.handshakes[conn] = st
	r.Clients.Add(1)
	go func() {
		err := conn.HandshakeContext(context.Background()) // joins the handshake if it has already begun
		r.post(func() {
			if _, owned := r.handshakes[conn]; !owned {
				return
			}
			delete(r.handshakes, conn)
			if r.Clients.Add(-1); err != nil {
				r.rejectTLSClient(conn.RemoteAddr(), err)
				_ = conn.Close()
			} else {
				r.addSession(conn, st)
			}
		})
	}()
}

// releaseHandshakes passes the ownership of the handshakes to the caller.
func (r *Relay) releaseHandshakes() (h Handshakes) {
	h, r.handshakes = r.handshakes, Handshakes{}
	r.Clients.Add(-int64(len(h)))
	return h
}

// rejectTLSClient counts a rejected client and logs the reason at most once a minute.
func (r *Relay) rejectTLSClient(from net.Addr, why error) {
	if r.stats.TLSRejected++; errors.Is(why, io.EOF) || r.ctx.Err() != nil || !r.tlsLog.allow(r.now) {
		return
	}
	log := r.Log.WithError(why)
	if from != nil {
		log = log.WithField("client", from.String())
	}
	log.Warn("a client was refused")
}
