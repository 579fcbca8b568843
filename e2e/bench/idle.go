package main

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// idleClients measures a new proxy's memory for connections that idle after AUTH and one command.
// Kernel socket memory is excluded.
func (b speedBench) idleClients(ctx context.Context, s *standalone) error {
	line := fmt.Sprintf("proxy idle=%d", b.idle)
	err := s.withProxy(ctx, func(e *endpoint) error {
		rss, each, err := b.hold(ctx, s, e, b.idle)
		line += fmt.Sprintf(" rss_mb=%.1f bytes_each=%d", mb(rss), each)
		return err
	})
	if err != nil {
		return err
	}
	return s.withHAProxy(ctx, func(e *endpoint) error {
		conns := min(b.idle, haproxyConns-100)
		rss, each, err := b.hold(ctx, s, e, conns)
		if err == nil {
			b.print(line + fmt.Sprintf(" haproxy_idle=%d haproxy_rss_mb=%.1f haproxy_bytes_each=%d", conns, mb(rss), each))
		}
		return err
	})
}

// hold returns the RSS with n idle connections, and its growth per connection.
func (b speedBench) hold(ctx context.Context, s *standalone, e *endpoint, n int) (rss, each int64, err error) {
	before, err := usageOf(e.pid())
	if err != nil {
		return 0, 0, err
	}
	var conns []net.Conn
	defer func() {
		for _, conn := range conns {
			_ = conn.Close()
		}
	}()
	ask := func(conn net.Conn) error { return exchange(conn, request("GET", "bench:none"), "$-1\r\n") }
	for range n {
		conn, err := logIn(ctx, e.addr, s.password)
		if err == nil {
			conns, err = append(conns, conn), ask(conn)
		}
		if err != nil {
			return 0, 0, fmt.Errorf("%s, after %d connections: %w", e.name, len(conns), err)
		}
	}
	if err := ctxtime.Sleep(ctx, max(time.Second, 3*b.window)); err != nil {
		return 0, 0, err
	}
	after, err := usageOf(e.pid())
	if err != nil {
		return 0, 0, err
	}
	for _, conn := range conns {
		if err := ask(conn); err != nil {
			return 0, 0, fmt.Errorf("%s did not keep an idle connection: %w", e.name, err)
		}
	}
	return after.rss, (after.rss - before.rss) / int64(n), nil
}
