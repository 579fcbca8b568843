package sim

import (
	"context"
	"net"
	"time"
)

// lateDialer slightly delays a watcher's read errors. Its timeouts are multiples of its poll interval,
// and simultaneous timers fire in nondeterministic order.
type lateDialer struct{ p *process }

// DialContext dials through the process.
func (d lateDialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	late := d.p.errorDelay(addr)
	c, err := d.p.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return lateConn{c.(*processConn), late}, nil
}

type lateConn struct {
	*processConn
	late time.Duration
}

func (c lateConn) Read(b []byte) (int, error) {
	n, err := c.processConn.Read(b)
	if err != nil {
		time.Sleep(c.late)
	}
	return n, err
}
