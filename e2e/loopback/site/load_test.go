//go:build long

package site

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// link forwards traffic between the sites, and silently drops it during a partition.
type link struct {
	partitioned atomic.Bool
	capture     capture
	mu          sync.Mutex
	open        []io.Closer
	wg          sync.WaitGroup
}

func (w *link) track(c io.Closer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.open = append(w.open, c)
}

func (w *link) forward(t *testing.T, from, to string) {
	l, err := net.Listen("tcp", from)
	fleettest.Must(t, err)
	w.track(l)
	w.wg.Go(func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", to)
			if err != nil {
				_ = in.Close()
				continue
			}
			w.track(in)
			w.wg.Go(func() { w.copy(in, out) })
			w.wg.Go(func() { w.copy(out, in) })
		}
	})
}

// copy copies data. After a partition it closes a connection that dropped bytes.
func (w *link) copy(from, to net.Conn) {
	defer from.Close()
	defer to.Close()
	b, lost := make([]byte, 32<<10), false
	var tail []byte
	for {
		n, err := from.Read(b)
		tail = w.capture.scan(tail, b[:n])
		cut := w.partitioned.Load()
		if lost = lost || cut; err != nil || lost && !cut {
			return
		}
		if !lost {
			_, _ = to.Write(b[:n])
		}
	}
}

func (w *link) close() {
	w.mu.Lock()
	for _, c := range w.open {
		_ = c.Close()
	}
	w.mu.Unlock()
	w.wg.Wait()
}

// write is an acknowledged write and the replication offset after it.
type write struct {
	key    string
	offset int64
	at     time.Time
}

// load keeps writing new keys to every server of some sites and records the accepted writes.
type load struct {
	mu     sync.Mutex
	writes []write
	stop   func() []write
}

var keyNumber atomic.Int64

func (p *pair) load(at ...*location) *load {
	l, done := &load{}, make(chan struct{})
	var wg sync.WaitGroup
	for _, s := range at {
		redial := 20 * time.Millisecond
		if s.secure() { // each attempt at a replica costs a handshake
			redial *= 4
		}
		for _, n := range s.all() {
			wg.Go(func() {
				for pause := time.Duration(0); ; pause = redial {
					select {
					case <-done:
						return
					case <-time.After(pause):
						l.session(s, n, done)
					}
				}
			})
		}
	}
	l.stop = sync.OnceValue(func() []write { close(done); wg.Wait(); return l.writes })
	p.t.Cleanup(func() { l.stop() })
	return l
}

var offsetIn = regexp.MustCompile(`master_repl_offset:(\d+)`)

// session pipelines each write with an INFO, so no other write affects the offset.
func (l *load) session(s *location, n int, done <-chan struct{}) {
	conn, err := s.dial(context.Background(), "tcp", s.addr(n).String())
	if err != nil {
		return
	}
	defer conn.Close()
	_, _ = conn.Write(s.login())
	in := bufio.NewReader(conn)
	line := func() string { text, _ := in.ReadString('\n'); return strings.TrimSpace(text) }
	for line(); ; {
		key := fmt.Sprintf("w:%d:", keyNumber.Add(1))
		_, _ = conn.Write(slices.Concat(resp.Command("SET", key, "value"), resp.Command("INFO", "replication")))
		if line() != "+OK" {
			return
		}
		size, _ := strconv.Atoi(strings.TrimPrefix(line(), "$"))
		info := make([]byte, size+2)
		_, _ = io.ReadFull(in, info)
		w := write{key: key, offset: 1 << 62, at: time.Now()} // in case the server exits before INFO
		if m := offsetIn.FindSubmatch(info); m != nil {
			w.offset, _ = strconv.ParseInt(string(m[1]), 10, 64)
		}
		l.mu.Lock()
		l.writes = append(l.writes, w)
		l.mu.Unlock()
		select {
		case <-done:
			return
		case <-time.After(time.Millisecond):
		}
	}
}

// waitWrites waits for n more writes.
func (p *pair) waitWrites(l *load, n int) {
	p.t.Helper()
	count := func() int { l.mu.Lock(); defer l.mu.Unlock(); return len(l.writes) }
	want := count() + n
	waittest.For(p.t, waitLimit, "writes are taken", func() bool { return count() >= want })
}

// missingWrites returns the writes missing on node n.
func (s *location) missingWrites(n int, writes []write) (lost []write) {
	s.t.Helper()
	c := goredis.NewClient(&goredis.Options{Addr: s.addr(n).String(), Dialer: s.dial, Password: password, Protocol: 2, DisableIdentity: true})
	defer c.Close()
	keys, err := c.Keys(s.t.Context(), "*").Result()
	fleettest.Must(s.t, err)
	slices.Sort(keys)
	if i := slices.IndexFunc(keys, func(key string) bool { return !strings.HasPrefix(key, "w:") }); i >= 0 {
		s.t.Errorf("%s holds the key %q, which no client wrote", s.name, keys[i])
	}
	return slices.DeleteFunc(slices.Clone(writes), func(w write) bool { _, has := slices.BinarySearch(keys, w.key); return has })
}

// countAfter counts the writes past offset.
func countAfter(writes []write, offset int64) int {
	return len(slices.DeleteFunc(slices.Clone(writes), func(w write) bool { return w.offset <= offset }))
}

// longestGap returns the longest gap between writes.
func longestGap(writes []write) (limit time.Duration) {
	for i := 1; i < len(writes); i++ {
		limit = max(limit, writes[i].at.Sub(writes[i-1].at))
	}
	return limit
}
