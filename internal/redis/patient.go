package redis

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/osdep"
)

const (
	// watchInterval is how often a connection with an unanswered query is checked. It exceeds the longest delay of an ACK.
	watchInterval = 250 * time.Millisecond
	// probeEvery spaces the checks that open a connection, each of which stays in the accept queue of a busy server.
	probeEvery = 3
	// keepAliveInterval is the shortest that the kernel supports.
	keepAliveInterval = time.Second
)

// Patient is a client that tells a busy server from a dead one. The kernel of a busy server still acknowledges the query
// and the keepalive probes on an established connection. A new connection would not show that if the accept queue is full.
type Patient struct {
	server    *Server
	probe     func(context.Context) error
	conn      atomic.Pointer[net.Conn]
	reachable atomic.Bool
}

// Patient returns a client for one query at a time.
func (n Network) Patient(addr fleet.Addr, password string) *Patient {
	p := &Patient{probe: func(ctx context.Context) error { return n.Probe(ctx, addr, password) }}
	patient := n
	patient.Dialer, patient.Timeout = watchDialer{n.dialer(), p}, 2*fleet.MaxBusy
	if secure, ok := n.Dialer.(tlsDialer); ok {
		secure.under = watchDialer{secure.under, p}
		patient.Dialer = secure
	}
	p.server = patient.Server(addr, password)
	return p
}

// Close closes the connection, which ends a query.
func (p *Patient) Close() error { return p.server.Close() }

// Reachable reports whether the server's process exists and its node can be reached, even if it does not answer.
func (p *Patient) Reachable() bool { return p.reachable.Load() }

// InSync is like Server.InSync, but waits for a busy server.
func (p *Patient) InSync(ctx context.Context) (insync.Server, error) {
	watching, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	watcher := time.AfterFunc(watchInterval, func() {
		defer close(done)
		p.watch(watching)
	})
	s, err := p.server.InSync(ctx)
	if cancel(); !watcher.Stop() {
		<-done
	}
	p.reachable.Store(err == nil || ErrorReply(err) == "BUSY") // a slow script
	return s, err
}

// watch checks the connection until ctx ends, and closes it once the server is dead or has been unreachable for a timeout.
func (p *Patient) watch(ctx context.Context) {
	reachedAt := time.Now().Add(-watchInterval)
	for round := 0; ctx.Err() == nil; round++ {
		conn, began := p.conn.Load(), time.Now()
		reachable := conn != nil && acknowledges(*conn)
		if p.reachable.Store(reachable); reachable {
			reachedAt = began
		}
		exited := reachable && round%probeEvery == 0 && p.refuses(ctx)
		if conn != nil && (exited || began.Sub(reachedAt) >= DefaultTimeout) {
			_ = (*conn).Close()
		}
		_ = ctxtime.Sleep(ctx, watchInterval-time.Since(began))
	}
}

// refuses reports whether the server's port is closed. A child that it has forked keeps its connections open after a crash.
func (p *Patient) refuses(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, watchInterval)
	defer cancel()
	return errors.Is(p.probe(ctx), syscall.ECONNREFUSED)
}

// acknowledges reports whether the peer's kernel has acknowledged all data and the last keepalive probe.
func acknowledges(conn net.Conn) (ok bool) {
	switch c := conn.(type) {
	case interface{ Acknowledging() bool }: // a simulated connection
		return c.Acknowledging()
	case *net.TCPConn:
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { // fails only if the connection is closed
				since, complete := osdep.SinceLastAck(int(fd))
				ok = complete && since < keepAliveInterval+watchInterval
			})
		}
	}
	return ok
}

// watchDialer passes each new connection to its client. It works below TLS, whose handshake a busy server does not answer.
type watchDialer struct {
	under  Dialer
	client *Patient
}

// DialContext connects within the usual timeout.
func (d watchDialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	d.client.conn.Store(nil)
	ctx, cancel := context.WithTimeout(ctx, DefaultTimeout)
	defer cancel()
	conn, err := d.under.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	if tcp, ok := conn.(*net.TCPConn); ok { // if this fails, a busy server counts as unreachable
		_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: keepAliveInterval, Interval: keepAliveInterval})
	}
	d.client.conn.Store(&conn)
	return conn, nil
}
