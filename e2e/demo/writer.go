package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	goredis "github.com/redis/go-redis/v9"
)

const (
	clients   = 8
	valueSize = 16 << 10
	// pause limits a group to about 1,000 writes per second.
	pause = 8 * time.Millisecond
	// enough is the number of writes that show that a group serves.
	enough = 200
)

// writer is an ordinary application that writes new keys, and remembers those that were acknowledged.
type writer struct {
	client  *goredis.Client
	stop    context.CancelFunc
	running sync.WaitGroup

	mu           sync.Mutex
	acknowledged []string
	lastError    error
}

// write starts a writer that uses the proxy on n2.
func (l *lab) write(ctx context.Context, group string, port int) (*writer, error) {
	password, err := l.redfleet(ctx, "credentials", "show", group)
	if err != nil {
		return nil, err
	}
	w := &writer{client: goredis.NewClient(&goredis.Options{Addr: fmt.Sprintf("%s.12:%d", l.network, port), Password: password})}
	ctx, w.stop = context.WithCancel(ctx)
	for client := range clients {
		w.running.Go(func() { w.loop(ctx, client) })
	}
	return w, nil
}

func (w *writer) loop(ctx context.Context, client int) {
	value := strings.Repeat("x", valueSize)
	for n := 0; ctx.Err() == nil; n++ {
		key := fmt.Sprintf("job:%d:%d", client, n)
		err := w.client.Set(ctx, key, value, 0).Err()
		w.mu.Lock()
		if w.lastError = err; err == nil {
			w.acknowledged = append(w.acknowledged, key)
		}
		w.mu.Unlock()
		time.Sleep(pause)
	}
}

func (w *writer) progress() (acknowledged int, lastError error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acknowledged), w.lastError
}

// awaitWrites waits until each writer has had enough new writes acknowledged.
func awaitWrites(ctx context.Context, writers []*writer) error {
	for _, w := range writers {
		before, _ := w.progress()
		for now := before; now < before+enough; time.Sleep(pause) {
			var last error
			if now, last = w.progress(); ctx.Err() != nil {
				return fmt.Errorf("waiting for writes to %s: %w", w.client.Options().Addr, errors.Join(context.Cause(ctx), last))
			}
		}
	}
	return nil
}

// check stops writing, and counts the acknowledged keys that the group no longer has.
func (w *writer) check(ctx context.Context) (acknowledged, lost int, err error) {
	w.stop()
	w.running.Wait()
	for keys := range slices.Chunk(w.acknowledged, 1000) {
		found, err := w.client.Exists(ctx, keys...).Result()
		if err != nil {
			return 0, 0, err
		}
		lost += len(keys) - int(found)
	}
	return len(w.acknowledged), lost, nil
}

func (w *writer) close() {
	w.stop()
	_ = w.client.Close() // also ends the commands in progress
	w.running.Wait()
}
