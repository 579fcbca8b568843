package relay_test

import (
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/proxy/proxytest"
	"github.com/redfleet/redfleet/proxy/relay"
)

// conversation generates random commands, avoiding those that the relay refuses inside MULTI.
func conversation(t *rapid.T) (all []byte) {
	anywhere := []string{"INCR a", "INCR a", "GET a", "RPUSH l x", "BLPOP l 0.001", "nosuch", "GET", "PING", "MULTI", "EXEC", "EXEC", "DISCARD", "WATCH a", "UNWATCH",
		"SELECT 1", "SELECT 0", "SELECT 99", "WAIT 0 0", "CLIENT GETNAME", "HGETALL h", "RESET"}
	outside := []string{"SUBSCRIBE c", "UNSUBSCRIBE c", "UNSUBSCRIBE c", "CLIENT SETNAME me", "CLIENT NO-EVICT ON"}
	multi := false
	for range rapid.IntRange(1, 30).Draw(t, "commands") {
		pool := anywhere
		if !multi {
			pool = append(outside, anywhere...)
		}
		line := rapid.SampledFrom(pool).Draw(t, "command")
		if all = append(all, resp.Command(strings.Fields(line)...)...); line == "RESET" {
			all = append(all, resp.Command("AUTH", "default", proxytest.Password)...)
		}
		multi = line == "MULTI" || multi && line != "EXEC" && line != "DISCARD" && line != "RESET"
	}
	return append(all, resp.Command("QUIT")...)
}

// TestRandomCommandsMatchServer checks that random commands in random chunks get the same replies as from a server.
func TestRandomCommandsMatchServer(test *testing.T) {
	test.Parallel()
	r := newRig(test, relay.Limits{})
	// A server with a password closes a client that has over 1 KB of unsent replies when RESET logs it out.
	reference := proxytest.Start(test)
	reference.Do("ACL", "SETUSER", "default", "nopass")
	for _, s := range []proxytest.Server{r.master, reference} {
		s.Do("CONFIG", "SET", "hz", 500) // makes short timeouts fire promptly
	}
	rapid.Check(test, func(t *rapid.T) {
		input, hello, size := conversation(t), rapid.SampledFrom([]string{"HELLO 2", "HELLO 3"}).Draw(t, "hello"), rapid.IntRange(10, 400).Draw(t, "size")
		replies := func(server proxytest.Server, address string) string {
			server.Do("FLUSHALL")
			c := proxytest.Connect(test, address)
			defer c.Close()
			c.Want("AUTH default "+proxytest.Password, "+OK")
			c.Do(hello)
			for rest := input; len(rest) > 0; rest = rest[min(size, len(rest)):] {
				_, _ = c.Write(rest[:min(size, len(rest))])
				r.Stats()
			}
			_ = c.SetReadDeadline(time.Now().Add(redistest.Timeout))
			all, _ := io.ReadAll(c)
			return regexp.MustCompile(`-(ERR|EXECABORT .*because of:) .*`).ReplaceAllString(string(all), "-ERR") // either of two errors may be reported
		}
		if want, got := replies(reference, reference.Addr.String()), replies(r.master, r.Writes); got != want {
			t.Fatalf("\n got %q\nwant %q", got, want)
		}
	})
}

// BenchmarkPipeline measures the relay's allocations. The client allocates nothing.
func BenchmarkPipeline(b *testing.B) {
	r := newRigFor(b, proxytest.Start(b), relay.Options{})
	c := r.client()
	_ = c.SetDeadline(time.Time{})
	commands, replies := []byte(strings.Repeat(string(resp.Command("SET", "a", strings.Repeat("x", 64))), 16)), make([]byte, 16*len(resp.OK))
	b.ReportAllocs()
	for b.Loop() {
		_, _ = c.Write(commands)
		if _, err := io.ReadFull(c, replies); err != nil {
			b.Fatal(err)
		}
	}
}
