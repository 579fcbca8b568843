// Package proxytest provides helpers for proxy tests: a minimal client, real servers, a relay and certificates.
package proxytest

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// Password is the password of all test servers.
const Password = "correct-horse"

// Client is a single connection that never reconnects.
type Client struct {
	net.Conn
	t       testing.TB
	replies resp.Replies
	unread  []byte
}

// Connect dials address, a Unix socket if it contains a slash. It sends nothing.
func Connect(t testing.TB, address string) *Client {
	t.Helper()
	network := "tcp"
	if strings.Contains(address, "/") {
		network = "unix"
	}
	conn, err := new(net.Dialer).DialContext(t.Context(), network, address)
	errtest.Must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return &Client{Conn: conn, t: t}
}

// LogIn returns an authenticated client.
func LogIn(t testing.TB, address string) *Client {
	t.Helper()
	c := Connect(t, address)
	c.Want("AUTH "+Password, "+OK")
	return c
}

// Send splits each line into a command and sends all in one write.
func (c *Client) Send(lines ...string) {
	var all []byte
	for _, line := range lines {
		words, _ := fleet.SplitArgs(line)
		all = append(all, resp.Command(words...)...)
	}
	_ = c.SetWriteDeadline(time.Now().Add(redistest.Timeout))
	_, _ = c.Write(all) // the next read reveals a failure
}

// Raw returns the next reply or push, unparsed.
func (c *Client) Raw(within time.Duration) ([]byte, error) {
	_ = c.SetReadDeadline(time.Now().Add(within))
	for more := make([]byte, 4096+len(c.unread)); ; {
		n, err := c.replies.Next(c.unread)
		if reply := c.unread[:n]; n > 0 || err != nil {
			c.unread = c.unread[n:]
			return reply, err
		}
		if n, err = c.Read(more); err != nil {
			return nil, err
		}
		c.unread = append(c.unread, more[:n]...)
		if n == len(more) {
			more = make([]byte, 2*n)
		}
	}
}

// Next returns the next reply formatted by Show, "closed", or "silent" on timeout.
func (c *Client) Next() string { return c.Within(2 * redistest.Timeout) }

// Within is like Next with timeout d.
func (c *Client) Within(d time.Duration) string {
	reply, err := c.Raw(d)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return "silent"
	case err != nil:
		return "closed"
	}
	return Show(reply)
}

// Do sends a command and returns the next reply.
func (c *Client) Do(line string) string {
	c.Send(line)
	return c.Next()
}

// Want sends a command and checks the replies with Gets.
func (c *Client) Want(line string, replies ...string) {
	c.t.Helper()
	c.Send(line)
	c.Gets(replies...)
}

// Gets fails the test unless these replies arrive. A trailing "…" matches any suffix.
func (c *Client) Gets(replies ...string) {
	c.t.Helper()
	for i, want := range replies {
		got := c.Next()
		if begins, open := strings.CutSuffix(want, "…"); got != want && !(open && strings.HasPrefix(got, begins)) {
			c.t.Fatalf("reply %d of %d is %.300q, want %q", i+1, len(replies), got, want)
		}
	}
}

// Waits fails the test if anything arrives within 100 ms.
func (c *Client) Waits() {
	c.t.Helper()
	if got := c.Within(100 * time.Millisecond); got != "silent" {
		c.t.Fatalf("got %.300q, and nothing should come yet", got)
	}
}

// Show formats a reply on one line: +OK, -ERR …, :1, text, nil, [a b], or >[a b] for a push.
func Show(reply []byte) string {
	switch kind, n, _ := resp.Head(reply); {
	case kind == '_', n < 0 && (kind == '$' || kind == '*'):
		return "nil"
	case kind == '$':
		return resp.Text(reply)
	case kind == '*', kind == '>', kind == '~':
		var items []string
		for _, item := range resp.Items(reply) {
			items = append(items, Show(item))
		}
		return strings.TrimPrefix(fmt.Sprintf("%c%v", kind, items), "*")
	}
	return strings.ReplaceAll(strings.TrimSpace(string(reply)), "\r\n", " ")
}
