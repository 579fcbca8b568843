package main

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// meter carries requests to Consul and counts them as they begin, and the bytes of
// their connections in both directions, as they are on the wire.
type meter struct {
	transport               *http.Transport
	requests, read, written atomic.Int64
}

func newMeter() *meter {
	m := &meter{}
	m.transport = &http.Transport{
		// None is closed because others wait: each machine has connections of its own.
		MaxIdleConnsPerHost: 100_000, IdleConnTimeout: 2 * time.Minute,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := (&net.Dialer{Timeout: 3 * time.Second}).DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return &meteredConn{Conn: c, meter: m}, nil
		},
	}
	return m
}

// RoundTrip carries one request.
func (m *meter) RoundTrip(req *http.Request) (*http.Response, error) {
	m.requests.Add(1)
	return m.transport.RoundTrip(req)
}

// count is what went to Consul and came back so far.
func (m *meter) count() traffic { return traffic{m.requests.Load(), m.read.Load(), m.written.Load()} }

// serve has other processes use the meter, at the address that it gives.
func (m *meter) serve(target string) (addr string, server *http.Server, err error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	server = &http.Server{ReadHeaderTimeout: time.Minute, Handler: proxyTo(target, m)}
	go func() { _ = server.Serve(ln) }()
	return ln.Addr().String(), server, nil
}

// traffic is an amount of requests, and of bytes that were read from Consul and written to it.
type traffic struct{ requests, read, written int64 }

func (t traffic) bytes() int64 { return t.read + t.written }

func (t traffic) plus(u traffic) traffic {
	return traffic{t.requests + u.requests, t.read + u.read, t.written + u.written}
}

func (t traffic) minus(u traffic) traffic { return t.plus(traffic{-u.requests, -u.read, -u.written}) }

type meteredConn struct {
	net.Conn
	meter *meter
}

func (c *meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.meter.read.Add(int64(n))
	return n, err
}

func (c *meteredConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.meter.written.Add(int64(n))
	return n, err
}
