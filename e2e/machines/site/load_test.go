//go:build e2e

package site

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// write is an acknowledged write and the replication offset after it.
type write struct {
	key    string
	offset int64
}

// load keeps writing new keys to every server of some sites and records the accepted writes.
type load struct {
	*pair
	stop func() []write

	mu      sync.Mutex
	writes  []write
	refused map[*machine.Node]bool // nodes that replied READONLY
}

func (p *pair) load(ctx context.Context, t *testing.T, at ...*location) *load {
	ctx, cancel := context.WithCancel(ctx)
	l := &load{pair: p, refused: map[*machine.Node]bool{}}
	var wg sync.WaitGroup
	for _, s := range at {
		for _, n := range s.Nodes {
			wg.Go(func() {
				for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
					l.session(ctx, n)
				}
			})
		}
	}
	l.stop = sync.OnceValue(func() []write { cancel(); wg.Wait(); return l.writes })
	t.Cleanup(func() { l.stop() })
	return l
}

var offsetIn = regexp.MustCompile(`master_repl_offset:(\d+)`)

// session pipelines each write with an INFO, so no other write affects the offset.
func (l *load) session(ctx context.Context, n *machine.Node) {
	soon, cancel := context.WithTimeout(ctx, 200*time.Millisecond) // short, to reach a booting node early
	defer cancel()
	conn, err := l.home.Lab.Dial(soon, "tcp", address(n))
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	in := bufio.NewReader(conn)
	line := func() string { text, _ := in.ReadString('\n'); return strings.TrimSpace(text) }
	_, _ = conn.Write(resp.Command("AUTH", l.home.password))
	for line(); ; time.Sleep(5 * time.Millisecond) {
		w := write{key: fmt.Sprintf("w:%d:", l.keys.Add(1)), offset: math.MaxInt64} // in case the server exits before INFO
		_, _ = conn.Write(slices.Concat(resp.Command("SET", w.key, "value"), resp.Command("INFO", "replication")))
		if answer := line(); answer != "+OK" {
			l.mu.Lock()
			l.refused[n] = l.refused[n] || strings.HasPrefix(answer, "-READONLY")
			l.mu.Unlock()
			return
		}
		size, _ := strconv.Atoi(strings.TrimPrefix(line(), "$"))
		info := make([]byte, size+2)
		_, _ = io.ReadFull(in, info)
		if m := offsetIn.FindSubmatch(info); m != nil {
			w.offset, _ = strconv.ParseInt(string(m[1]), 10, 64)
		}
		l.mu.Lock()
		l.writes = append(l.writes, w)
		l.mu.Unlock()
	}
}

// waitWrites waits for n more writes.
func (l *load) waitWrites(t *testing.T, n int) {
	t.Helper()
	count := func() int { l.mu.Lock(); defer l.mu.Unlock(); return len(l.writes) }
	want := count() + n
	waittest.For(t, waitLimit, "writes are taken", func() bool { return count() >= want })
}

// refusedBy waits until each server of a site has refused a write.
func (l *load) refusedBy(t *testing.T, s *location) {
	t.Helper()
	waittest.For(t, waitLimit, "each server at "+s.name+" refuses a write", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return !slices.ContainsFunc(s.Nodes, func(n *machine.Node) bool { return !l.refused[n] })
	})
}

// without returns the writes whose keys are not in keys.
func without(writes []write, keys []string) []write {
	slices.Sort(keys)
	return slices.DeleteFunc(slices.Clone(writes), func(w write) bool { _, has := slices.BinarySearch(keys, w.key); return has })
}
