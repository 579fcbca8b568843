package redis

import (
	"context"
	"net"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// pulseChannel is one that nobody listens to.
const pulseChannel = "__redfleet__:pulse"

// Pulse sends an empty message through a master's replication stream, as each sentinel
// does every two seconds: no key, nothing on a disk. Then it waits until so many replicas
// have acknowledged it, for d at most.
func (s *Server) Pulse(ctx context.Context, replicas int, d time.Duration) error {
	_, err := s.pipeline(ctx, command("PUBLISH", pulseChannel, ""), command("WAIT", replicas, max(1, d.Milliseconds())))
	return err
}

// getAck is REPLCONF GETACK *, which has no reply.
const getAck = "*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n"

// Acknowledge has a replica tell its master now how far it is, which it does once a
// second by itself. The master of one that was just synced waits for that before it sends
// what has been written since (replication.c, repl_start_cmd_stream_on_ack).
func (n Network) Acknowledge(ctx context.Context, replica fleet.Addr, password string) error {
	way := &wire{dialer: n.Dialer}
	c := Network{Dialer: way, As: n.As}.dial(replica, password, DefaultTimeout)
	defer func() { _ = c.Close() }()
	if err := c.Ping(ctx); err != nil {
		return err
	}
	// The client would wait for a reply; the PING after it has one.
	if _, err := way.conn.Write([]byte(getAck)); err != nil {
		return c.fail("REPLCONF", err)
	}
	return c.Ping(ctx)
}

// wire keeps the connection that a client made.
type wire struct {
	dialer Dialer
	conn   net.Conn
}

// DialContext is Dialer's.
func (w *wire) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	d := w.dialer
	if d == nil {
		d = &net.Dialer{}
	}
	conn, err := d.DialContext(ctx, network, addr)
	w.conn = conn
	return conn, err
}
