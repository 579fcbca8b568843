package httpd

import (
	"crypto/tls"
	"net"
	"net/http"
	"sync"
)

// Either takes TLS and clear on one port, as it is without a config. What may be asked in clear is up to the
// handlers, see Secure: Consul's checks, which tell no secret, must not fail for a certificate.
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

// Accept reads nothing, so that no client holds up another.
func (e either) Accept() (net.Conn, error) {
	c, err := e.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &undecided{Conn: c, config: e.config}, nil
}

// undecided finds out with its first read what the client speaks.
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
		n, _ := u.Conn.Read(first) // an error comes again with the next read
		if u.speaks = (&begun{u.Conn, first[:n]}); first[0] == handshake {
			u.speaks = tls.Server(u.speaks, u.config)
		}
	})
	return u.speaks
}

// Read is in clear, whatever the client speaks.
func (u *undecided) Read(b []byte) (int, error) { return u.decided().Read(b) }

// Write is as Read.
func (u *undecided) Write(b []byte) (int, error) { return u.decided().Write(b) }

// LocalAddr is how a handler finds its connection.
func (u *undecided) LocalAddr() net.Addr { return local{u.Conn.LocalAddr(), u} }

type local struct {
	net.Addr
	of *undecided
}

// begun is a connection of which the beginning was read already.
type begun struct {
	net.Conn
	first []byte
}

// Read gives that first.
func (c *begun) Read(b []byte) (int, error) {
	if len(c.first) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.first)
	c.first = c.first[n:]
	return n, nil
}

// Secure refuses a request that came in clear to a port that takes Either.
func Secure(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if at, both := r.Context().Value(http.LocalAddrContextKey).(local); both {
			if _, secure := at.of.decided().(*tls.Conn); !secure {
				http.Error(w, "this is served by TLS alone; write https:// before the address", http.StatusBadRequest)
				return
			}
		}
		h.ServeHTTP(w, r)
	})
}
