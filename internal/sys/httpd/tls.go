package httpd

import (
	"crypto/tls"
	"net"
	"net/http"
	"sync"
)

// Either returns a listener that accepts both TLS and plaintext, or l if config is nil. This keeps
// Consul's checks, which expose no secrets, independent of certificates. Use Secure for handlers
// that require TLS.
func Either(l net.Listener, config *tls.Config) net.Listener {
	if config == nil {
		return l
	}
	return either{l, config}
}

type either struct {
	net.Listener
	config *tls.Config
}

// Accept defers protocol detection, so that a slow client cannot block others.
func (e either) Accept() (net.Conn, error) {
	c, err := e.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &undecided{Conn: c, config: e.config}, nil
}

// undecided detects TLS or plaintext on first use.
type undecided struct {
	net.Conn
	config *tls.Config
	once   sync.Once
	speaks net.Conn
}

// handshake is the first byte of TLS.
const handshake = 0x16

func (u *undecided) decided() net.Conn {
	u.once.Do(func() {
		first := make([]byte, 1)
		n, _ := u.Conn.Read(first) // the next read repeats any error
		if u.speaks = (&begun{u.Conn, first[:n]}); first[0] == handshake {
			u.speaks = tls.Server(u.speaks, u.config)
		}
	})
	return u.speaks
}

// Read reads data, decrypting it if the client uses TLS.
func (u *undecided) Read(b []byte) (int, error) { return u.decided().Read(b) }

// Write writes b, encrypting it if the client uses TLS.
func (u *undecided) Write(b []byte) (int, error) { return u.decided().Write(b) }

// LocalAddr returns an address from which Secure can recover the connection.
func (u *undecided) LocalAddr() net.Addr { return local{u.Conn.LocalAddr(), u} }

type local struct {
	net.Addr
	of *undecided
}

// begun is a connection that replays bytes already read from it.
type begun struct {
	net.Conn
	first []byte
}

// Read returns the replayed bytes first.
func (c *begun) Read(b []byte) (int, error) {
	if len(c.first) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.first)
	c.first = c.first[n:]
	return n, nil
}

// Secure wraps h to reject plaintext requests on a listener from Either.
func Secure(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if at, both := r.Context().Value(http.LocalAddrContextKey).(local); both {
			if _, secure := at.of.decided().(*tls.Conn); !secure {
				http.Error(w, "this endpoint requires TLS; use https://", http.StatusBadRequest)
				return
			}
		}
		h.ServeHTTP(w, r)
	})
}
