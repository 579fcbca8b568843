//go:build long

package upgrade

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"
)

const password = "written-down-in-a-file"

// writer continuously writes new keys and records those that all servers acknowledged.
type writer struct {
	s      *site
	group  string
	port   string
	client *goredis.Client
	stop   context.CancelFunc
	ended  chan struct{}

	mu      sync.Mutex
	written []string
}

// startWriter writes to address or, if it is empty, to the master that the sentinels name.
func (s *site) startWriter(group, port, address string) *writer {
	s.t.Helper()
	var sentinels []string
	for i := 1; i <= nodes; i++ {
		sentinels = append(sentinels, net.JoinHostPort(s.host(i), "26379"))
	}
	ctx, stop := context.WithCancel(s.t.Context())
	w := &writer{s: s, group: group, port: port, stop: stop, ended: make(chan struct{})}
	if address != "" {
		w.client = goredis.NewClient(&goredis.Options{Addr: address, Password: password, MaxRetries: -1})
	} else {
		w.client = goredis.NewFailoverClient(&goredis.FailoverOptions{
			MasterName: group, SentinelAddrs: sentinels, SentinelPassword: password, Password: password,
			DialTimeout: time.Second, ReadTimeout: time.Second, MaxRetries: -1,
		})
	}
	go w.run(ctx)
	s.t.Cleanup(w.end)
	w.more(s.t, "at the beginning")
	return w
}

func (w *writer) run(ctx context.Context) {
	defer close(w.ended)
	for i := 0; ctx.Err() == nil; i++ {
		key := fmt.Sprintf("%s:%d", w.group, i)
		pipe := w.client.Pipeline() // WAIT covers only its own connection's writes
		pipe.Set(ctx, key, i, 0)
		everywhere := pipe.Do(ctx, "WAIT", nodes-1, 200)
		if _, err := pipe.Exec(ctx); err == nil && everywhere.Val() == int64(nodes-1) {
			w.mu.Lock()
			w.written = append(w.written, key)
			w.mu.Unlock()
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func (w *writer) end() {
	w.stop()
	<-w.ended
	_ = w.client.Close()
}

func (w *writer) keys() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.written[:len(w.written):len(w.written)]
}

// more waits for another acknowledged write.
func (w *writer) more(t *testing.T, when string) {
	t.Helper()
	had := len(w.keys())
	eventually(t, standsFor, fmt.Sprintf("%s: the client of group %s writes to every server", when, w.group), func() string {
		if len(w.keys()) <= had {
			return fmt.Sprintf("%d keys, and no more", had)
		}
		return ""
	})
}

// nothingLost checks that every server has every key.
func (w *writer) nothingLost(t *testing.T, when string) {
	t.Helper()
	keys := w.keys()
	for i := 1; i <= nodes; i++ {
		c := goredis.NewClient(&goredis.Options{Addr: net.JoinHostPort(w.s.host(i), w.port), Password: password, ReadTimeout: answersFor})
		var lost []string
		pipe := c.Pipeline()
		there := make([]*goredis.IntCmd, len(keys))
		for i, key := range keys {
			there[i] = pipe.Exists(t.Context(), key)
		}
		if _, err := pipe.Exec(t.Context()); err != nil {
			t.Errorf("%s: reading the keys of group %s on n%d: %v", when, w.group, i, err)
		}
		_ = c.Close()
		for i, reply := range there {
			if reply.Val() != 1 {
				lost = append(lost, keys[i])
			}
		}
		if len(lost) > 0 {
			t.Errorf("%s: n%d lacks %d of the %d keys of group %s that every server had: %s …",
				when, i, len(lost), len(keys), w.group, strings.Join(lost[:min(3, len(lost))], ", "))
		}
	}
}

// eventually waits until missing returns "".
func eventually(t *testing.T, limit time.Duration, what string, missing func() string) {
	t.Helper()
	for deadline := time.Now().Add(limit); ; time.Sleep(100 * time.Millisecond) {
		why := missing()
		if why == "" {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: not within %s: %s", what, limit, why)
		}
	}
}
