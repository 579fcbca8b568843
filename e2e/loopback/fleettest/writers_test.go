//go:build integration || long

package fleettest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
)

// writers write unique keys in the background. Their results may be read after stop.
type writers struct {
	stop  func()
	mu    sync.Mutex
	acked []string
	errs  []error
	stall time.Duration
}

// startWriters starts n writers. set must store its key with the key as the value.
func startWriters(t *testing.T, n int, pause time.Duration, set func(ctx context.Context, key string) error) *writers {
	ctx, cancel := context.WithCancel(t.Context())
	var work sync.WaitGroup
	prefix := time.Now().UnixNano() // distinct from other writers of the same group
	w := &writers{stop: func() { cancel(); work.Wait() }}
	t.Cleanup(w.stop)
	for writer := range n {
		work.Go(func() {
			for i, last := 0, time.Now(); ctx.Err() == nil; i++ {
				key := fmt.Sprintf("%x-%d-%d", prefix, writer, i)
				err := set(ctx, key)
				w.mu.Lock()
				if err == nil {
					w.acked, w.stall, last = append(w.acked, key), max(w.stall, time.Since(last)), time.Now()
				} else if ctx.Err() == nil {
					w.errs = append(w.errs, err)
				}
				w.mu.Unlock()
				time.Sleep(pause)
			}
		})
	}
	return w
}

// setOn returns a write function for startWriters, and closes c when the test ends.
func setOn(t *testing.T, c goredis.UniversalClient) func(context.Context, string) error {
	t.Cleanup(func() { _ = c.Close() })
	return func(ctx context.Context, key string) error { return c.Set(ctx, key, key, 0).Err() }
}

// check stops the writers, checks that c has every acknowledged write and that no login failed, and
// returns a summary.
func (w *writers) check(t *testing.T, c goredis.Cmdable) string {
	t.Helper()
	w.stop()
	p, lost := c.Pipeline(), len(w.acked)
	for _, key := range w.acked {
		p.Get(t.Context(), key)
	}
	replies, err := p.Exec(t.Context())
	for i, r := range replies {
		if r.(*goredis.StringCmd).Val() == w.acked[i] {
			lost--
		}
	}
	if lost > 0 || len(w.acked) == 0 {
		t.Errorf("%d of %d acknowledged writes are lost (%v)", lost, len(w.acked), err)
	}
	if i := slices.IndexFunc(w.errs, func(err error) bool {
		return containsAll(err.Error(), "WRONGPASS") || containsAll(err.Error(), "NOAUTH")
	}); i >= 0 {
		t.Errorf("a login failed: %v", w.errs[i])
	}
	return fmt.Sprintf("acked=%d lost=%d errors=%d longest_stall_ms=%d", len(w.acked), lost, len(w.errs), w.stall.Milliseconds())
}

// sentinelClient returns an ordinary Sentinel client for g.
func sentinelClient(t *testing.T, f *Fleet, g fleet.GroupSpec) *goredis.Client {
	password := f.PasswordOf(g.Name)
	o := &goredis.FailoverOptions{MasterName: g.Sentinel.MasterName, Password: password, SentinelPassword: password, DisableIdentity: true}
	for _, node := range g.Nodes {
		o.SentinelAddrs = append(o.SentinelAddrs, fleet.Addr{Host: f.Host(nodeNumber(t, node)), Port: g.Sentinel.Port}.String())
	}
	return goredis.NewFailoverClient(o)
}

// application writes to group main through its sentinels. done calls writers.check.
func application(t *testing.T, f *Fleet) (done func() string) {
	c := sentinelClient(t, f, f.Spec(3, nil).Groups[0])
	w := startWriters(t, 16, 50*time.Millisecond, setOn(t, c))
	return func() string { return w.check(t, c) }
}
