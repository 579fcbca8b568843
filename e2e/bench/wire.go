package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	replyOK = "+OK\r\n"
	// wireLimit is the I/O timeout for servers and proxies.
	wireLimit = 30 * time.Second
)

// request encodes a command in RESP.
func request(words ...string) []byte {
	out := fmt.Appendf(nil, "*%d\r\n", len(words))
	for _, word := range words {
		out = append(out, bulk(word)...)
	}
	return out
}

func bulk(text string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(text), text) }

// logIn returns an authenticated, unbuffered connection.
func logIn(ctx context.Context, addr fleet.Addr, password string) (*net.TCPConn, error) {
	conn, err := (&net.Dialer{Timeout: wireLimit}).DialContext(ctx, "tcp", addr.String())
	if err != nil {
		return nil, err
	}
	if err := exchange(conn, request("AUTH", password), replyOK); err != nil {
		return nil, errors.Join(fmt.Errorf("logging in at %s: %w", addr, err), conn.Close())
	}
	return conn.(*net.TCPConn), nil
}

// exchange sends command and returns an error unless the reply is want.
func exchange(conn net.Conn, command []byte, want string) error {
	_ = conn.SetDeadline(time.Now().Add(wireLimit))
	defer func() { _ = conn.SetDeadline(time.Time{}) }()
	if _, err := conn.Write(command); err != nil {
		return err
	}
	got := make([]byte, len(want))
	n, err := io.ReadFull(conn, got)
	if err == nil && string(got) != want {
		err = errors.New("unexpected reply")
	}
	if err != nil {
		return fmt.Errorf("%w: got %.80q, want %.80q", err, got[:n], want)
	}
	return nil
}

// set writes a key directly to the server.
func (s *standalone) set(ctx context.Context, key, value string) error {
	conn, err := logIn(ctx, s.server.addr, s.password)
	if err != nil {
		return err
	}
	return errors.Join(exchange(conn, request("SET", key, value), replyOK), conn.Close())
}
