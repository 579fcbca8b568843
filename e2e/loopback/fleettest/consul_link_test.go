package fleettest

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"
)

// consulLink is a TCP proxy from one daemon to Consul. Cutting it simulates kill -9 by blocking the
// daemon's shutdown requests, such as releasing its lease.
type consulLink struct {
	to       string
	listener net.Listener
	work     sync.WaitGroup

	mu    sync.Mutex
	down  bool
	conns map[net.Conn]bool
}

// newConsulLink forwards from Addr to the Consul at to, until disconnect or the end of the test.
func newConsulLink(t *testing.T, to string) *consulLink {
	t.Helper()
	l, err := (&net.ListenConfig{}).Listen(context.Background(), "tcp", "127.0.0.1:0")
	Must(t, err)
	p := &consulLink{to: to, listener: l, conns: map[net.Conn]bool{}}
	p.work.Go(p.accept)
	t.Cleanup(func() { p.disconnect(); p.work.Wait() })
	return p
}

// Addr returns the Consul address for the daemon.
func (p *consulLink) Addr() string { return p.listener.Addr().String() }

func (p *consulLink) accept() {
	for {
		in, err := p.listener.Accept()
		if err != nil {
			return
		}
		out, err := (&net.Dialer{}).DialContext(context.Background(), "tcp", p.to)
		if err != nil {
			_ = in.Close()
			continue
		}
		if !p.track(in, out) {
			return
		}
		p.work.Go(func() { p.pipe(in, out) })
		p.work.Go(func() { p.pipe(out, in) })
	}
}

// track records conns. If the link is down, it closes them and returns false.
func (p *consulLink) track(conns ...net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range conns {
		if p.down {
			_ = c.Close()
			continue
		}
		p.conns[c] = true
	}
	return !p.down
}

// pipe copies until one end closes, and then closes both.
func (p *consulLink) pipe(from, to net.Conn) {
	_, _ = io.Copy(to, from)
	_, _ = from.Close(), to.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, from)
}

// disconnect closes the listener and all connections.
func (p *consulLink) disconnect() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = true
	_ = p.listener.Close()
	for c := range p.conns {
		_ = c.Close()
	}
}
