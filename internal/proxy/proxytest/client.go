// Package proxytest has what the tests of the proxy share: a client that does nothing by itself, real servers, and
// a network that can be cut.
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
	"github.com/redfleet/redfleet/internal/redistest"
	"github.com/redfleet/redfleet/internal/resp"
)

// Password is that of all servers here.
const Password = "correct-horse"

// Client is one connection, which is never made anew.
type Client struct {
	net.Conn
	t       testing.TB
	replies resp.Replies
	unread  []byte
}

// Connect gives a client that has said nothing yet. An address with a slash is a unix socket's.
func Connect(t testing.TB, address string) *Client {
	t.Helper()
	network := "tcp"
	if strings.Contains(address, "/") {
		network = "unix"
	}
	conn, err := new(net.Dialer).DialContext(t.Context(), network, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return &Client{Conn: conn, t: t}
}

// LogIn gives one that has logged in.
func LogIn(t testing.TB, address string) *Client {
	t.Helper()
	c := Connect(t, address)
	c.Want("AUTH "+Password, "+OK")
	return c
}

// Send writes commands, as they are typed, in one piece.
func (c *Client) Send(lines ...string) {
	var all []byte
	for _, line := range lines {
		words, _ := fleet.Words(line)
		all = append(all, resp.Command(words...)...)
	}
	_ = c.SetWriteDeadline(time.Now().Add(redistest.Patience))
	_, _ = c.Write(all) // the next reply tells
}

// Raw is the next reply or push as it came.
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
		if c.unread = append(c.unread, more[:n]...); n == len(more) {
			more = make([]byte, 2*n)
		}
	}
}

// Next is the next one as Show gives it, or "closed", or "silent".
func (c *Client) Next() string { return c.Within(2 * redistest.Patience) }

// Within is Next with another limit.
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

// Do sends a command, and gives the next reply.
func (c *Client) Do(line string) string {
	c.Send(line)
	return c.Next()
}

// Want sends a command, and ends the test unless these replies come.
func (c *Client) Want(line string, replies ...string) {
	c.t.Helper()
	c.Send(line)
	c.Gets(replies...)
}

// Gets ends the test unless these replies come. One that ends with "…" has to begin so.
func (c *Client) Gets(replies ...string) {
	c.t.Helper()
	for i, want := range replies {
		got := c.Next()
		if begins, open := strings.CutSuffix(want, "…"); got != want && !(open && strings.HasPrefix(got, begins)) {
			c.t.Fatalf("reply %d of %d is %.300q, want %q", i+1, len(replies), got, want)
		}
	}
}

// Waits ends the test where anything comes for a moment.
func (c *Client) Waits() {
	c.t.Helper()
	if got := c.Within(100 * time.Millisecond); got != "silent" {
		c.t.Fatalf("got %.300q, and nothing should come yet", got)
	}
}

// Show is a reply on one line: +OK, -ERR …, :1, text, nil, [a b], and >[a b] for a push.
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
