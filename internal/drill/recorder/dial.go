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
		return failed{err: err}, nil
	}
	return c, nil
}

// failed is a net.Conn whose reads and writes return a dial error.
type failed struct{ err error }

func (c failed) Read([]byte) (int, error)       { return 0, c.err }
func (c failed) Write([]byte) (int, error)      { return 0, c.err }
func (failed) Close() error                     { return nil }
func (failed) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (failed) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (failed) SetDeadline(time.Time) error      { return nil }
func (failed) SetReadDeadline(time.Time) error  { return nil }
func (failed) SetWriteDeadline(time.Time) error { return nil }
