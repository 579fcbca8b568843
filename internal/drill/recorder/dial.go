package recorder

import (
	"context"
	"net"
	"time"
)

// dial connects to address, deferring any error to the connection's first use. The go-redis pool
// would otherwise cache the error and redial only once a second, which inflates the measured gaps.
func (r *Recorder) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := r.o.Dial(ctx, network, address)
	if err != nil {
		return failedConn{err: err}, nil
	}
	return c, nil
}

// failedConn is a net.Conn whose reads and writes return a dial error.
type failedConn struct{ err error }

func (c failedConn) Read([]byte) (int, error)       { return 0, c.err }
func (c failedConn) Write([]byte) (int, error)      { return 0, c.err }
func (failedConn) Close() error                     { return nil }
func (failedConn) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (failedConn) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (failedConn) SetDeadline(time.Time) error      { return nil }
func (failedConn) SetReadDeadline(time.Time) error  { return nil }
func (failedConn) SetWriteDeadline(time.Time) error { return nil }
