package machinetest

import (
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// writePause limits a writer to a few hundred writes per second.
const writePause = 2 * time.Millisecond

// writeLimit is the write timeout. It is well below the usual down-after, so that a lost master is
// noticed, and above the stalls of a busy host.
const writeLimit = 3 * time.Second

// Writer writes continuously to the master, which it discovers through Sentinel. It writes each key
// once, without retries.
type Writer struct {
	client *goredis.Client
	stop   context.CancelFunc
	ended  chan struct{}

	mu     sync.Mutex
	report Writes
	last   time.Time // of the last acknowledged write
}

// Writes holds the results of a Writer.
type Writes struct {
	// Acknowledged lists the numbers of the acknowledged writes.
	Acknowledged []int
	// Failed are the writes that were not acknowledged.
	Failed []FailedWrite
	// Gap is the longest time between two acknowledged writes.
	Gap time.Duration

	// prefix is unique, so that the keys of an earlier writer cannot hide a lost write.
	prefix string
}

// FailedWrite is a write that returned an error. It may still have been applied.
type FailedWrite struct {
	At  time.Time
	Err error
}

// Client returns a Sentinel failover client in the lab network. It is closed when the test ends.
func (f *Fleet) Client(ctx context.Context, t testing.TB) *goredis.Client {
	t.Helper()
	password := f.Password(ctx, t)
	var sentinels []string
	for _, n := range f.coordinators() {
		sentinels = append(sentinels, fmt.Sprintf("%s:%d", n.Address, SentinelPort))
	}
	client := goredis.NewFailoverClient(&goredis.FailoverOptions{
		MasterName: GroupName, SentinelAddrs: sentinels, SentinelPassword: password, Password: password,
		Dialer: f.Lab.Dial, DialTimeout: time.Second, ReadTimeout: time.Second, WriteTimeout: time.Second,
		MaxRetries: -1, DialerRetries: 1, // do not hide failures from the test
		PoolSize: 10000, // after this many dial errors, go-redis dials only once a second
	})
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// StartWriter starts a writer and waits for its first acknowledged write. The writer stops when the
// test ends.
func (f *Fleet) StartWriter(ctx context.Context, t testing.TB) *Writer {
	t.Helper()
	ctx, stop := context.WithCancel(ctx)
	// Sentinel queries keep their shorter timeout.
	w := &Writer{client: f.Client(ctx, t).WithTimeout(writeLimit), stop: stop, ended: make(chan struct{}), report: Writes{prefix: rand.Text()}}
	go w.run(ctx)
	t.Cleanup(func() { stop(); <-w.ended })
	w.WaitMore(t, 1)
	w.mu.Lock()
	w.report.Failed, w.report.Gap = nil, 0 // ignore startup errors
	w.mu.Unlock()
	return w
}

func (w *Writer) run(ctx context.Context) {
	defer close(w.ended)
	pause := time.NewTicker(writePause)
	defer pause.Stop()
	for i := 0; ; i++ {
		select {
		case <-ctx.Done():
			return
		case <-pause.C:
		}
		// Ignore cancellation, since an interrupted write has no known outcome.
		err := w.client.Set(context.WithoutCancel(ctx), key(w.report.prefix, i), i, 0).Err()
		w.record(i, err)
	}
}

func key(prefix string, i int) string { return prefix + ":" + strconv.Itoa(i) }

func (w *Writer) record(i int, err error) {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.report.Failed = append(w.report.Failed, FailedWrite{At: now, Err: err})
		return
	}
	if !w.last.IsZero() {
		w.report.Gap = max(w.report.Gap, now.Sub(w.last))
	}
	w.last = now
	w.report.Acknowledged = append(w.report.Acknowledged, i)
}

// WaitMore waits for the given number of further acknowledged writes.
func (w *Writer) WaitMore(t testing.TB, more int) {
	t.Helper()
	want := w.Count() + more
	waittest.For(t, time.Minute, fmt.Sprintf("%d more acknowledged writes", more), func() bool { return w.Count() >= want })
}

// Count returns the number of acknowledged writes.
func (w *Writer) Count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.report.Acknowledged)
}

// Stop stops the writer and returns its results.
func (w *Writer) Stop() Writes {
	w.stop()
	<-w.ended
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.report
}

// NoError fails the test if any write failed or none was acknowledged.
func (w Writes) NoError(t testing.TB) {
	t.Helper()
	if len(w.Acknowledged) == 0 {
		t.Error("no write was acknowledged")
	}
	if len(w.Failed) > 0 {
		t.Errorf("%d of %d writes got an error, the first: %v", len(w.Failed), len(w.Failed)+len(w.Acknowledged), w.Failed[0].Err)
	}
}

// lastAcknowledged returns the number of the last acknowledged write.
func (w *Writer) lastAcknowledged() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.report.Acknowledged[len(w.report.Acknowledged)-1]
}
