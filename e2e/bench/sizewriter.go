package main

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const writeInterval = 10 * time.Millisecond

// listWriter appends consecutive numbers to a list, and continues after errors.
type listWriter struct {
	client goredis.Cmdable
	key    string
	stop   func()

	mu     sync.Mutex
	writes []acknowledgedWrite
}

type acknowledgedWrite struct {
	number         int
	sent, answered time.Time
}

func startListWriter(ctx context.Context, client goredis.Cmdable, key string, interval time.Duration) *listWriter {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	w := &listWriter{client: client, key: key, stop: func() { cancel(); running.Wait() }}
	running.Go(func() {
		for n := 0; ctxtime.Sleep(ctx, interval) == nil; n++ {
			if sent := time.Now(); client.RPush(ctx, key, n).Err() == nil {
				w.mu.Lock()
				w.writes = append(w.writes, acknowledgedWrite{n, sent, time.Now()})
				w.mu.Unlock()
			}
		}
	})
	return w
}

func (w *listWriter) acknowledged() []acknowledgedWrite {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.writes
}

// awaitWrite waits for the acknowledgement of a write that is sent after this call.
func (w *listWriter) awaitWrite(ctx context.Context) error {
	began := time.Now()
	return poll(ctx, writeInterval, "the group accepts writes", func() error {
		if writes := w.acknowledged(); len(writes) == 0 || writes[len(writes)-1].sent.Before(began) {
			return errors.New("none was acknowledged")
		}
		return nil
	})
}

// longestPause returns the longest time without an acknowledgement, from since until now.
func (w *listWriter) longestPause(since time.Time) (longest time.Duration) {
	for _, write := range w.acknowledged() {
		if write.answered.After(since) {
			longest, since = max(longest, write.answered.Sub(since)), write.answered
		}
	}
	return max(longest, time.Since(since))
}

// findLost stops the writer, and returns the acknowledged writes that the list lacks.
func (w *listWriter) findLost(ctx context.Context) (lost []acknowledgedWrite, err error) {
	w.stop()
	stored := map[string]bool{}
	err = poll(ctx, sizePoll, "the writes can be read back", func() error {
		numbers, err := w.client.LRange(ctx, w.key, 0, -1).Result()
		for _, n := range numbers {
			stored[n] = true
		}
		return err
	})
	for _, write := range w.writes {
		if !stored[strconv.Itoa(write.number)] {
			lost = append(lost, write)
		}
	}
	return lost, err
}
