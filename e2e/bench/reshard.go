package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// reshard fills the slots, times their move under client load, and verifies every key.
func (c *benchedCluster) reshard(ctx context.Context, move func(ctx context.Context, from, to string) error) (took, p99 time.Duration, err error) {
	v, err := c.waitAgreed(ctx, "")
	if err != nil {
		return 0, 0, err
	}
	var from, to string
	for _, n := range v.Nodes {
		if n.Slots.Has(0) {
			from = n.ID
		} else if n.Slots.Has(fleet.SlotCount / 2) {
			to = n.ID
		}
	}
	var keys []string
	for i := 0; len(keys) < movedKeys; i++ {
		if key := "key:" + strconv.Itoa(i); fleet.SlotOf(key) < movedSlots {
			keys = append(keys, key)
		}
	}
	client := goredis.NewClusterClient(&goredis.ClusterOptions{Addrs: []string{c.addr(1).String(), c.addr(2).String()}, Password: c.password})
	defer func() { _ = client.Close() }()
	if err := errors.Join(forKeys(ctx, client, keys, true), ctxtime.Sleep(ctx, time.Second)); err != nil {
		return 0, 0, err
	}
	took, err = timed(ctx, func(ctx context.Context) error { return move(ctx, from, to) }, func(ctx context.Context) error {
		using, stop := context.WithCancel(ctx)
		used := make(chan error, 1)
		go func() {
			var err error
			p99, err = useKeys(using, client, keys)
			used <- err
		}()
		_, err := c.waitAgreed(ctx, to)
		stop()
		return errors.Join(err, <-used)
	})
	if err != nil {
		return 0, 0, err
	}
	return took, p99, forKeys(ctx, client, keys, false)
}

func valueOf(key string) string { return key + strings.Repeat(".", 100-len(key)) }

// forKeys writes all keys, or compares them.
func forKeys(ctx context.Context, client *goredis.ClusterClient, keys []string, write bool) error {
	for some := range slices.Chunk(keys, 2000) {
		replies, err := client.Pipelined(ctx, func(p goredis.Pipeliner) error {
			for _, key := range some {
				if write {
					p.Set(ctx, key, valueOf(key), 0)
				} else {
					p.Get(ctx, key)
				}
			}
			return nil
		})
		for i, r := range replies {
			if got, read := r.(*goredis.StringCmd); read && got.Val() != valueOf(some[i]) {
				return errors.Join(fmt.Errorf("%s does not have the value that was written", some[i]), got.Err())
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// useKeys alternates writes and reads, one per millisecond, and returns the p99 latency.
func useKeys(ctx context.Context, client *goredis.ClusterClient, keys []string) (time.Duration, error) {
	const stride = 7919
	var took []time.Duration
	for i, whole := 0, context.WithoutCancel(ctx); i == 0 || ctxtime.Sleep(ctx, time.Millisecond) == nil; i++ {
		key, began := keys[i*stride%len(keys)], time.Now()
		args := []any{"get", key}
		if i%2 == 0 {
			args = []any{"set", key, valueOf(key)}
		}
		if err := client.Do(whole, args...).Err(); err != nil {
			return 0, fmt.Errorf("the client: %w", err)
		}
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	return took[len(took)*99/100], nil
}
