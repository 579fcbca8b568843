package keycopy

import (
	"context"
	"errors"
	"fmt"
	"slices"

	goredis "github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
)

const (
	batchKeys = 512
	// batchBytes limits the replies of one pipeline, which the server buffers in memory. A larger
	// value is fetched alone.
	batchBytes = 4 << 20
	// unknownSize is assumed if MEMORY USAGE fails, as on some managed services.
	unknownSize = batchBytes / 16
)

// batch holds key names from one shard and database.
type batch struct {
	from  *shard
	db    int
	names []string
}

// walk calls take for each batch, stopping at the first error.
type walk func(ctx context.Context, take func(batch) error) error

// walkAll walks the keyspace with SCAN. A key that exists throughout is visited at least once.
func (s *Side) walkAll(ctx context.Context, take func(batch) error) error {
	return s.each(ctx, func(ctx context.Context, sh *shard) error {
		now, err := sh.info(ctx)
		if err != nil {
			return err
		}
		for _, db := range now.databases() {
			for cursor, first := uint64(0), true; first || cursor != 0; first = false {
				var names []string
				if names, cursor, err = sh.client(db).Scan(ctx, cursor, "", batchKeys).Result(); err != nil {
					return sh.wrapError(ctx, "SCAN", err)
				}
				names = slices.DeleteFunc(names, isOwnKey)
				if err := take(batch{sh, db, names}); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// walkKeys returns a walk over keys, without duplicates.
func (s *Side) walkKeys(keys []Key) walk {
	return func(_ context.Context, take func(batch) error) error {
		type place struct {
			sh *shard
			db int
		}
		names := map[place][]string{}
		for _, k := range keys {
			p := place{s.shardOf(k.Name), k.DB}
			if p.sh == nil {
				return fmt.Errorf("%w: no source server owns the slot of %s", ErrChanged, k)
			}
			if !isOwnKey(k.Name) {
				names[p] = append(names[p], k.Name)
			}
		}
		for p, all := range names {
			slices.Sort(all)
			for some := range slices.Chunk(slices.Compact(all), batchKeys) {
				if err := take(batch{p.sh, p.db, some}); err != nil {
					return err
				}
			}
		}
		return nil
	}
}

// runBatches splits the batches of w by batchBytes and processes them concurrently. Very large values are
// processed one at a time, because several together could block a master until it is marked down.
func runBatches(ctx context.Context, w walk, work func(context.Context, batch) error) error {
	g, ctx := errgroup.WithContext(ctx)
	batches, room := make(chan batch, workers), semaphore.NewWeighted(workers*batchBytes)
	g.Go(func() error {
		defer close(batches)
		return w(ctx, func(b batch) error {
			select {
			case batches <- b:
				return nil
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		})
	})
	for range workers {
		g.Go(func() error {
			for b := range batches {
				sizes, err := b.sizes(ctx)
				if err != nil {
					return err
				}
				for _, names := range splitBySize(b.names, sizes) {
					size := min(sizes[0], workers*batchBytes) // a large value is alone in its part
					if err := room.Acquire(ctx, size); err != nil {
						return err
					}
					err := work(ctx, batch{b.from, b.db, names})
					if room.Release(size); err != nil {
						return err
					}
					sizes = sizes[len(names):]
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// sizes returns each key's estimated size in bytes, or 0 for a missing key.
func (b batch) sizes(ctx context.Context) ([]int64, error) {
	commands := make([]command, len(b.names))
	for i, name := range b.names {
		commands[i] = command{"MEMORY", "USAGE", name}
	}
	replies, err := b.from.pipeline(ctx, b.db, commands...)
	sizes := make([]int64, len(replies))
	for i, r := range replies {
		if sizes[i], _ = r.Val().(int64); r.Err() != nil && !errors.Is(r.Err(), goredis.Nil) {
			sizes[i] = unknownSize
		}
	}
	return sizes, err
}

// splitBySize splits names into parts of at most batchBytes, or of a single larger key.
func splitBySize(names []string, sizes []int64) (parts [][]string) {
	start, sum := 0, int64(0)
	for i, size := range sizes {
		if i > start && sum+size > batchBytes {
			parts, start, sum = append(parts, names[start:i]), i, 0
		}
		sum += size
	}
	if start < len(names) {
		parts = append(parts, names[start:])
	}
	return parts
}

// value is a key's DUMP payload and expiry. The payload is empty for a missing key.
type value struct {
	payload string
	// expires is in Unix milliseconds, or 0 for no expiry.
	expires int64
}

// footer is the length of a payload's two-byte RDB version and checksum.
const footer = 10

func (b batch) read(ctx context.Context) ([]value, error) {
	each := 3
	if b.from.absolute {
		each = 2
	}
	commands := make([]command, 0, each*len(b.names))
	for _, name := range b.names {
		if b.from.absolute {
			commands = append(commands, command{"DUMP", name}, command{"PEXPIRETIME", name})
		} else { // read TIME per key: the local clock may differ, and DUMP can be slow
			commands = append(commands, command{"DUMP", name}, command{"PTTL", name}, command{"TIME"})
		}
	}
	replies, err := b.from.pipeline(ctx, b.db, commands...)
	if err != nil {
		return nil, err
	}
	values := make([]value, len(b.names))
	for i := range values {
		of := replies[each*i : each*(i+1)]
		for _, r := range of {
			if err := r.Err(); err != nil && !errors.Is(err, goredis.Nil) {
				return nil, b.from.wrapError(ctx, fmt.Sprint(r.Args()[0], " of ", Key{b.db, b.names[i]}), err)
			}
		}
		payload, _ := of[0].Val().(string)
		switch when, _ := of[1].Val().(int64); {
		case len(payload) <= footer || when == -2:
		case when == -1:
			values[i] = value{payload: payload}
		case b.from.absolute:
			values[i] = value{payload, when}
		default:
			now, err := of[2].Int64Slice()
			if err != nil || len(now) != 2 {
				return nil, fmt.Errorf("TIME on %s: unexpected reply %v", b.from.server, of[2].Val())
			}
			values[i] = value{payload, now[0]*1000 + now[1]/1000 + when}
		}
	}
	return values, nil
}
