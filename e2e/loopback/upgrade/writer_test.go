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

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const password = "written-down-in-a-file"

// writer continuously writes new keys and records those that were acknowledged.
type writer struct {
	s        *site
	group    string
	port     string
	prefix   string
	replicas int // how many replicas must acknowledge a write
	client   *goredis.Client
	stop     context.CancelFunc
	ended    chan struct{}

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
	w := &writer{s: s, group: group, port: port, prefix: group, replicas: nodes - 1}
	if address != "" {
		w.client = goredis.NewClient(&goredis.Options{Addr: address, Password: password, MaxRetries: -1})
	} else {
		w.client = goredis.NewFailoverClient(&goredis.FailoverOptions{
			MasterName: group, SentinelAddrs: sentinels, SentinelPassword: password, Password: password,
			DialTimeout: time.Second, ReadTimeout: time.Second, MaxRetries: -1,
		})
	}
	return w.start(s.t)
}

// start returns after the first acknowledged write.
func (w *writer) start(t *testing.T) *writer {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	w.stop, w.ended = stop, make(chan struct{})
	go w.run(ctx)
	t.Cleanup(func() { w.end(); _ = w.client.Close() })
	w.waitWrite(t, "at the beginning")
	return w
}

func (w *writer) run(ctx context.Context) {
	defer close(w.ended)
	for i := 0; ctx.Err() == nil; i++ {
		if key := fmt.Sprintf("%s:%d", w.prefix, i); w.set(ctx, key) {
			w.mu.Lock()
			w.written = append(w.written, key)
			w.mu.Unlock()
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// set writes a key and reports whether the write was acknowledged.
func (w *writer) set(ctx context.Context, key string) bool {
	if w.replicas == 0 {
		return w.client.Set(ctx, key, key, 0).Err() == nil
	}
	pipe := w.client.Pipeline() // WAIT covers only its own connection's writes
	pipe.Set(ctx, key, key, 0)
	acknowledged := pipe.Do(ctx, "WAIT", w.replicas, 200)
	_, err := pipe.Exec(ctx)
	return err == nil && acknowledged.Val() == int64(w.replicas)
}

func (w *writer) end() {
	w.stop()
	<-w.ended
}

func (w *writer) keys() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.written[:len(w.written):len(w.written)]
}

// waitWrite waits for another acknowledged write.
func (w *writer) waitWrite(t *testing.T, when string) {
	t.Helper()
	had := len(w.keys())
	eventually(t, waitLimit, fmt.Sprintf("%s: the client %s writes", when, w.prefix), func() string {
		if len(w.keys()) <= had {
			return fmt.Sprintf("%d keys, and no more", had)
		}
		return ""
	})
}

// checkNothingLost checks that every server has every key.
func (w *writer) checkNothingLost(t *testing.T, when string) {
	t.Helper()
	keys := w.keys()
	for i := 1; i <= nodes; i++ {
		c := goredis.NewClient(&goredis.Options{Addr: net.JoinHostPort(w.s.host(i), w.port), Password: password, ReadTimeout: replyTimeout})
		lost := absentKeys(t, c, keys)
		_ = c.Close()
		if len(lost) > 0 {
			t.Errorf("%s: n%d lacks %d of the %d keys of group %s that every server had: %s …",
				when, i, len(lost), len(keys), w.group, strings.Join(lost[:min(3, len(lost))], ", "))
		}
	}
}

// absentKeys returns the keys that do not have the value that a writer gave them.
func absentKeys(t *testing.T, c *goredis.Client, keys []string) (absent []string) {
	t.Helper()
	pipe := c.Pipeline()
	for _, key := range keys {
		pipe.MGet(t.Context(), key) // unlike GET, returns no error for an absent key
	}
	replies, err := pipe.Exec(t.Context())
	fleettest.Must(t, err)
	for i, reply := range replies {
		if reply.(*goredis.SliceCmd).Val()[0] != keys[i] {
			absent = append(absent, keys[i])
		}
	}
	return absent
}

// eventually waits until missing returns "".
func eventually(t *testing.T, limit time.Duration, what string, missing func() string) {
	t.Helper()
	waittest.NoError(t, limit, func() error {
		why := missing()
		return fleettest.Expect(why == "", "%s: %s", what, why)
	})
}
