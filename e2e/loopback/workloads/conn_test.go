//go:build long

package workloads

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// limit is the timeout of any one step.
const limit = 2 * time.Minute

// command is a command's name and arguments.
type command []string

func parse(format string, args ...any) command { return strings.Fields(fmt.Sprintf(format, args...)) }

// failure is an error reply. Other replies are nil, a string, or a []any, into which maps are flattened.
type failure string

// conn is a connection that never retries or reconnects. Its parser is independent of the proxy's.
type conn struct {
	net.Conn
	in *bufio.Reader
}

// endpoint is a server or a proxy. user is empty for the default user.
type endpoint struct{ addr, user, password string }

func (e endpoint) dial() (*conn, error) {
	socket, err := net.DialTimeout("tcp", e.addr, limit)
	if err != nil {
		return nil, err
	}
	c := &conn{socket, bufio.NewReader(socket)}
	login := command{"AUTH", cmp.Or(e.user, "default"), e.password}
	if replies, err := c.pipeline(login); err != nil || replies[0] != "OK" {
		c.Close()
		return nil, fmt.Errorf("logging in at %s: %v %v", e.addr, replies, err) //nolint:errorlint // err may be nil
	}
	return c, nil
}

func (e endpoint) connect(t *testing.T) *conn {
	t.Helper()
	c, err := e.dial()
	errtest.Must(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// pipeline sends commands in one write, and reads one reply for each.
func (c *conn) pipeline(commands ...command) (replies []any, err error) {
	var out []byte
	for _, words := range commands {
		out = fmt.Appendf(out, "*%d\r\n", len(words))
		for _, word := range words {
			out = fmt.Appendf(out, "$%d\r\n%s\r\n", len(word), word)
		}
	}
	c.SetDeadline(time.Now().Add(limit))
	if _, err := c.Write(out); err != nil {
		return nil, err
	}
	for range commands {
		reply, err := c.read()
		if err != nil {
			return replies, err
		}
		replies = append(replies, reply)
	}
	return replies, nil
}

// do runs a command that must succeed.
func (c *conn) do(t *testing.T, words ...string) any {
	t.Helper()
	replies, err := c.pipeline(words)
	errtest.Must(t, err)
	if text, failed := replies[0].(failure); failed {
		t.Fatalf("%q: %s", words, text)
	}
	return replies[0]
}

// info returns a field of INFO.
func (c *conn) info(t *testing.T, field string) string {
	t.Helper()
	_, rest, _ := strings.Cut(c.do(t, "INFO").(string), "\n"+field+":")
	value, _, _ := strings.Cut(rest, "\r")
	return value
}

func (c *conn) read() (any, error) {
	line, err := c.in.ReadString('\n')
	if err != nil {
		return nil, err
	}
	text := strings.TrimSuffix(line[1:], "\r\n")
	n, _ := strconv.Atoi(text)
	switch kind := line[0]; {
	case kind == '-':
		return failure(text), nil
	case strings.IndexByte("+:,#(", kind) >= 0:
		return text, nil
	case kind == '_', n < 0:
		return nil, nil
	case kind == '$', kind == '=':
		data := make([]byte, n+2)
		_, err := io.ReadFull(c.in, data)
		return string(data[:n]), err
	case kind == '%':
		n *= 2
	case kind != '*' && kind != '~':
		return nil, fmt.Errorf("not a reply: %q", line)
	}
	items := make([]any, n)
	for i := range items {
		if items[i], err = c.read(); err != nil {
			return nil, err
		}
	}
	return items, nil
}

func list(reply any) []any {
	items, _ := reply.([]any)
	return items
}

// fields returns the pairs of a flattened map.
func fields(reply any) map[string]any {
	pairs := map[string]any{}
	for items := list(reply); len(items) > 1; items = items[2:] {
		pairs[fmt.Sprint(items[0])] = items[1]
	}
	return pairs
}
