package main

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"
)

const largeKey, largeSize = "bench:large", 1 << 20

// misuse is an authenticated client that sends first, then repeats more, and never reads.
type misuse struct {
	name        string
	first, more []byte
}

func misuses() []misuse {
	gets := bytes.Repeat(request("GET", largeKey), 1000)
	set := request("SET", "bench:half", strings.Repeat("v", largeSize))
	return []misuse{
		{name: "never-reads", first: gets, more: gets},
		{name: "half-command", first: set[:len(set)/2]},
		{name: "2gb-length", first: fmt.Appendf(nil, "*3\r\n%s%s$%d\r\n", bulk("SET"), bulk("bench:huge"), int64(2<<30)), more: bytes.Repeat([]byte("v"), 64<<10)},
	}
}

// abuse runs each misuse against a new server and proxy, so their peak memory is attributable.
func (b speedBench) abuse(ctx context.Context, m *machine) error {
	for _, use := range misuses() {
		err := m.withStandalone(ctx, func(s *standalone) error {
			return s.withProxy(ctx, func(proxy *endpoint) error { return b.measureAlongside(ctx, s, proxy, use) })
		})
		if err != nil {
			return fmt.Errorf("%s: %w", use.name, err)
		}
	}
	return nil
}

// measureAlongside measures a client's sequential small GETs, first alone and then alongside the misuse.
func (b speedBench) measureAlongside(ctx context.Context, s *standalone, proxy *endpoint, use misuse) error {
	c := speedCase{pipeline: 1, conns: 1, size: 64, op: "get"}
	for key, value := range map[string]string{c.key(): c.value(), largeKey: strings.Repeat("v", largeSize)} {
		if err := s.set(ctx, key, value); err != nil {
			return err
		}
	}
	pipeline, replies := c.wire()
	return withLoad(ctx, proxy.addr, s.password, c.conns, pipeline, replies, func(l *load) error {
		alone, err := l.run(ctx, 3*b.window)
		if err != nil {
			return err
		}
		conn, err := logIn(ctx, proxy.addr, s.password)
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()
		var sent atomic.Int64
		var closed atomic.Bool
		go func() {
			time.Sleep(b.window / 10) // let the measured client start
			for text := use.first; len(text) > 0 && !closed.Load(); text = use.more {
				n, err := conn.Write(text)
				sent.Add(int64(n))
				closed.Store(err != nil)
			}
		}()
		done, err := l.run(ctx, 3*b.window)
		if err != nil {
			return err
		}
		used, err := usages(proxy.pid(), s.server.pid())
		if err != nil {
			return err
		}
		b.print(fmt.Sprintf("proxy abuse=%s p99_us=%d calm_p99_us=%d longest_ms=%.1f rss_mb=%.1f calm_longest_ms=%.1f server_rss_mb=%.1f sent_mb=%.1f closed=%t",
			use.name, done.quantile(0.99).Microseconds(), alone.quantile(0.99).Microseconds(), 1000*done.quantile(1).Seconds(), mb(used[proxy.pid()].peak),
			1000*alone.quantile(1).Seconds(), mb(used[s.server.pid()].peak), mb(sent.Load()), closed.Load()))
		return nil
	})
}
