package main

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// meter is a transport that counts started requests, and wire bytes in both directions.
type meter struct {
	transport               *http.Transport
	requests, read, written atomic.Int64
}

func newMeter() *meter {
	m := &meter{}
	m.transport = &http.Transport{
		// Do not limit idle connections: real nodes would each have their own pool.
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

// RoundTrip counts and sends req.
func (m *meter) RoundTrip(req *http.Request) (*http.Response, error) {
	m.requests.Add(1)
	return m.transport.RoundTrip(req)
}

// count returns the traffic so far.
func (m *meter) count() traffic { return traffic{m.requests.Load(), m.read.Load(), m.written.Load()} }

// serve starts a metered reverse proxy to target for other processes.
func (m *meter) serve(target string) (addr string, server *http.Server, err error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	server = &http.Server{ReadHeaderTimeout: time.Minute, Handler: proxyTo(target, m)}
	go func() { _ = server.Serve(ln) }()
	return ln.Addr().String(), server, nil
}

// traffic counts requests and the bytes read from and written to Consul.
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
