// Package dialerr hides dial errors from the connection pool of go-redis. The pool would log an error to stderr, cache
// it and redial once a second, so a restarted instance would be noticed late.
package dialerr

import (
	"net"
	"time"
)

// Defer returns the result of a dial with its error moved to the connection's first use.
func Defer(c net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return failedConn{err}, nil
	}
	return c, nil
}

// failedConn is a connection that could not be made.
type failedConn struct{ err error }

func (c failedConn) Read([]byte) (int, error)       { return 0, c.err }
func (c failedConn) Write([]byte) (int, error)      { return 0, c.err }
func (failedConn) Close() error                     { return nil }
func (failedConn) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (failedConn) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (failedConn) SetDeadline(time.Time) error      { return nil }
func (failedConn) SetReadDeadline(time.Time) error  { return nil }
func (failedConn) SetWriteDeadline(time.Time) error { return nil }
