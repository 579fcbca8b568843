package sim

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/e2e/sim/redismodel"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/netport"
)

// errKilled is returned by all I/O of a killed process.
var errKilled = errors.New("the process was killed (simulation)")

// process is one run of an agent, coordinator or boot fence. It mediates all side effects, so that
// they fail after a kill and block during a freeze.
type process struct {
	w    *World
	name string // such as "n1/agent"
	host string
	life int
	stream

	ctx  context.Context
	kill context.CancelFunc

	mu    sync.Mutex
	conns map[net.Conn]struct{}
	// thaw is closed when the process resumes. It is nil unless frozen.
	thaw chan struct{}
	// asked counts random draws by purpose.
	asked map[string]int
}

func (w *World) process(ctx context.Context, name, host string) *process {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lives[name]++
	p := &process{w: w, name: name, host: host, life: w.lives[name], conns: map[net.Conn]struct{}{}, asked: map[string]int{}}
	p.stream.r = w.random.source("process", name, strconv.Itoa(p.life))
	p.ctx, p.kill = context.WithCancel(ctx)
	context.AfterFunc(p.ctx, p.hangUp)
	w.processes[name] = p
	return p
}

// hangUp closes the connections of an exited process.
func (p *process) hangUp() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		_ = c.Close()
	}
	clear(p.conns)
}

func (p *process) dead() bool { return p.ctx.Err() != nil }

// gate blocks while the process is frozen, and fails once it is killed.
func (p *process) gate() error {
	for {
		p.mu.Lock()
		own := p.thaw
		p.mu.Unlock()
		host := p.w.frozen(p.host)
		switch {
		case p.dead():
			return errKilled
		case own == nil && host == nil:
			return nil
		}
		wait := own
		if wait == nil {
			wait = host
		}
		select {
		case <-wait:
		case <-p.ctx.Done():
		}
	}
}

func (p *process) freeze() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.thaw == nil {
		p.thaw = make(chan struct{})
	}
}

func (p *process) isFrozen() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.thaw != nil
}

func (p *process) resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.thaw != nil {
		close(p.thaw)
		p.thaw = nil
	}
}

// hook runs before and after each effect and triggers the label's faults.
func (p *process) hook(_ context.Context, l effect.Label, at effect.Point) error {
	if err := p.gate(); err != nil {
		return err
	}
	p.w.reached(p, l, at)
	return p.gate()
}

// count increments and returns the named counter.
func (p *process) count(what string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.asked[what]++
	return p.asked[what]
}

// jitter returns a random delay keyed by purpose, because two waits can start simultaneously.
func (p *process) jitter(what string, most time.Duration) time.Duration {
	n := strconv.Itoa(p.count("jitter " + what))
	return p.w.random.between(0, most, p.name, strconv.Itoa(p.life), "jitter", what, n)
}

// errorDelay returns how late a connection that is dialed now reports a timeout. Simultaneous timers fire in random
// order, which matters because go-redis keeps dialing after a query has timed out, and the next query waits for that.
func (p *process) errorDelay(addr string) time.Duration {
	return p.w.random.between(time.Microsecond, 20*time.Microsecond, "error", p.name, addr, p.w.now().String())
}

// DialContext connects over the modelled network.
func (p *process) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	if err := p.gate(); err != nil {
		return nil, err
	}
	// Cancel the dial when the process dies, or go-redis would wait forever.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	late := p.errorDelay(addr)
	c, err := p.w.redis.DialContext(ctx, p.host, network, addr)
	if errors.Is(err, context.DeadlineExceeded) {
		pause(p.ctx, late)
	}
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx.Err() != nil {
		_ = c.Close()
		return nil, errKilled
	}
	p.conns[c] = struct{}{}
	c.(redismodel.Tapped).Tap(func(b []byte) { p.w.sent(p, b) })
	return &processConn{Conn: c, p: p}, nil
}

type processConn struct {
	net.Conn
	p *process
}

func (c *processConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if dead := c.p.gate(); dead != nil {
		return 0, dead
	}
	return n, err
}

func (c *processConn) Write(b []byte) (int, error) {
	if err := c.p.gate(); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

// Acknowledging implements redismodel.Acknowledger.
func (c *processConn) Acknowledging() bool { return c.Conn.(redismodel.Acknowledger).Acknowledging() }

func (c *processConn) Close() error {
	c.p.mu.Lock()
	delete(c.p.conns, c.Conn)
	c.p.mu.Unlock()
	return c.Conn.Close()
}

// Local returns an error unless host is the process's only address.
func (p *process) Local(host netip.Addr) error {
	if host.Unmap().String() != p.host {
		return syscall.EADDRNOTAVAIL
	}
	return nil
}

// Owner returns the instance that listens on an address.
func (p *process) Owner(at netip.AddrPort) (netport.Process, bool) { return p.w.owner(at) }

// Listen binds the role check address, which gets no connections here.
func (p *process) Listen(_ context.Context, _, addr string) (net.Listener, error) {
	if err := p.gate(); err != nil {
		return nil, err
	}
	if !p.w.bind(addr, p) {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Err: syscall.EADDRINUSE}
	}
	l := &listener{p: p, addr: addr, closed: make(chan struct{})}
	context.AfterFunc(p.ctx, func() { _ = l.Close() })
	return l, nil
}

// listener holds an address but never accepts a connection.
type listener struct {
	p      *process
	addr   string
	once   sync.Once
	closed chan struct{}
}

func (l *listener) Accept() (net.Conn, error) { <-l.closed; return nil, net.ErrClosed }
func (l *listener) Addr() net.Addr            { return &net.TCPAddr{} }
func (l *listener) Close() error {
	l.once.Do(func() { l.p.w.unbind(l.addr, l.p); close(l.closed) })
	return nil
}
