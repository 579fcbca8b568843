package sim

import (
	"context"
	"net"
	"time"
)

// lateDialer slightly delays a watcher's errors. Its timeouts are multiples of its poll interval,
// and simultaneous timers fire in nondeterministic order.
type lateDialer struct{ p *process }

// DialContext dials through the process.
func (d lateDialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	late := d.p.w.random.between(time.Microsecond, 20*time.Microsecond, "error", d.p.name, addr, d.p.w.now().String())
	c, err := d.p.DialContext(ctx, network, addr)
	if err != nil {
		time.Sleep(late)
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
