package relay_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
)

const mb = 1 << 20

// writeUnlessClosed returns an error if the proxy has closed c. A timeout fails the test.
func writeUnlessClosed(t *testing.T, c *proxytest.Client, p []byte) error {
	t.Helper()
	_ = c.SetWriteDeadline(time.Now().Add(redistest.Timeout))
	_, err := c.Write(p)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("the proxy stopped reading but did not close the connection")
	}
	return err
}

// TestNonReadingClientIsEvicted checks that the client is throttled and then closed at its buffer limit.
func TestNonReadingClientIsEvicted(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{ClientBuffer: 8 * mb})
	r.master.Do("SET", "large", strings.Repeat("x", 32<<10))
	c, other := r.client(), r.client()
	gets := []byte(strings.Repeat("GET large\r\n", 20000))
	for err := error(nil); err == nil; {
		err = writeUnlessClosed(t, c, gets)
		if other.Want("PING", "+PONG"); r.Stats().Buffered > 10*mb {
			t.Fatalf("%+v", r.Stats())
		}
	}
	if stats := r.Stats(); stats.Evicted != 1 || stats.Buffered != 0 || calls(r.master, "get") > 1000 {
		t.Errorf("%+v after %d commands", stats, calls(r.master, "get"))
	}
}

// TestUnauthenticatedClientOutputLimit checks the much lower limit for unauthenticated clients.
func TestUnauthenticatedClientOutputLimit(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	c, pings := proxytest.Connect(t, r.Writes), []byte(strings.Repeat("PING\r\n", 10000))
	for err := error(nil); err == nil; {
		if err = writeUnlessClosed(t, c, pings); r.Stats().Buffered > mb {
			t.Fatalf("%+v", r.Stats())
		}
	}
}

// TestLongPipeline writes all commands before reading replies that far exceed the buffer limit.
func TestLongPipeline(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{ClientBuffer: 8 * mb})
	value := strings.Repeat("x", 20<<10)
	r.master.Do("SET", "large", value)
	c := r.client()
	c.Send(slices.Repeat([]string{"GET large", "STRLEN " + strings.Repeat("k", 2000)}, 2000)...)
	c.Gets(slices.Repeat([]string{value, ":0"}, 2000)...)
}

// TestBurstOfMixedSizes releases more commands at once than a link's socket accepts, so its writes are partial. The
// second burst reuses the requests of the first.
func TestBurstOfMixedSizes(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{Wait: waittest.Limit})
	sizes := slices.Repeat([]int{1, 16 << 10, 3000, 100, 100, 64 << 10, 100_000}, 4)
	clients := make([]*proxytest.Client, 12)
	for i := range clients {
		clients[i] = r.client()
		clients[i].Want("PING", "+PONG")
	}
	for burst := range 2 {
		value := func(client, n int) string {
			return strings.Repeat(fmt.Sprintf("%d.%d.%d,", burst, client, n), sizes[n]/6+1)[:sizes[n]]
		}
		r.routeTo(r.master, relay.Closed)
		var writers sync.WaitGroup
		for i, c := range clients {
			writers.Go(func() {
				for n := range sizes {
					_, _ = c.Write(resp.Command("ECHO", value(i, n))) // the next read reveals a failure
				}
			})
		}
		waittest.For(t, waittest.Limit, "commands are waiting", func() bool { return r.Stats().Buffered > len(clients)*16<<10 })
		r.routeTo(r.master, relay.Open)
		for i, c := range clients {
			for n := range sizes {
				c.Gets(value(i, n))
			}
		}
		writers.Wait()
	}
}

func TestOversizedCommandAndReply(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{ClientBuffer: 4 * mb})
	c, other := r.client(), r.client()
	large := strings.Repeat("x", 3*mb)
	_, _ = c.Write(resp.Command("SET", "a", large))
	c.Gets("+OK")
	c.Want("GET a", large)
	other.Send("MGET a a a", "STRLEN a")
	other.Gets("-ERR redfleet proxy: the command was executed, but its reply is larger than client_buffer_mb (4)", fmt.Sprint(":", 3*mb))
	_, _ = c.Write([]byte("*3\r\n$3\r\nSET\r\n$1\r\na\r\n$2147483648\r\n"))
	c.Gets("-ERR Protocol error: invalid bulk length", "closed")
	other.Want("PING", "+PONG")
}

// TestLargestClientIsEvicted checks which client is evicted when the group's buffer is full.
func TestLargestClientIsEvicted(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{ClientBuffer: 4 * mb, GroupBuffer: 4 * mb})
	half := func(size int) *proxytest.Client {
		c, before := r.client(), r.Stats()
		_, _ = c.Write(resp.Command("SET", "a", strings.Repeat("x", size))[:size])
		waittest.For(t, waittest.Limit, "the relay has read the input", func() bool { now := r.Stats(); return now.Buffered == before.Buffered+size || now.Evicted > 0 })
		return c
	}
	large, small := half(3*mb), half(2*mb)
	large.Gets("-ERR redfleet proxy: this client's buffers exceed group_buffer_mb…", "closed")
	small.Waits()
}

func TestTooManyClients(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{Clients: 2})
	first := r.client()
	r.client()
	proxytest.Connect(t, r.Reads).Gets("-ERR max number of clients reached", "closed")
	first.Want("QUIT", "+OK", "closed")
	r.client()
}

func TestTLSClientOnPlaintextPort(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	err := tls.Client(proxytest.Connect(t, r.Writes), &tls.Config{ServerName: "p1"}).HandshakeContext(t.Context())
	if err == nil || !strings.Contains(err.Error(), "handshake failure") || r.Stats().Encrypted != 1 {
		t.Errorf("%v, %+v", err, r.Stats())
	}
}

// TestConcurrentDialsAreLimited checks that the number of concurrent dials is limited.
func TestConcurrentDialsAreLimited(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{Wait: waittest.Limit})
	r.routeTo(r.master, relay.Closed)
	var clients []*proxytest.Client
	for range 200 {
		clients = append(clients, r.client())
		clients[len(clients)-1].Send("SUBSCRIBE a")
	}
	before, release := r.dials.Load(), r.holdDials()
	r.routeTo(r.master, relay.Open)
	waittest.For(t, waittest.Limit, "the relay dials", func() bool { return r.dials.Load()-before >= 32 })
	clients[0].Waits()
	n := r.dials.Load() - before
	if release(); n != 32 {
		t.Errorf("%d links are being dialed concurrently", n)
	}
	for _, c := range clients {
		c.Gets("[subscribe a :1]")
	}
}
