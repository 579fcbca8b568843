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
	// batchBytes bounds what one pipeline asks of a server, which keeps all replies in its memory until they are read.
	// A larger value goes alone.
	batchBytes = 4 << 20
	// unknownSize is taken for a key whose size the server does not tell, as a cloud's may not.
	unknownSize = batchBytes / 16
)

// batch is keys of one shard and database.
type batch struct {
	from  *shard
	db    int
	names []string
}

// walk gives batches to a function that takes them, until that fails.
type walk func(ctx context.Context, take func(batch) error) error

// all walks by SCAN: each key that is there all the time comes once at least.
func (s *Side) all(ctx context.Context, take func(batch) error) error {
	return s.each(ctx, func(ctx context.Context, sh *shard) error {
		now, err := sh.info(ctx)
		if err != nil {
			return err
		}
		for _, db := range now.databases() {
			for cursor, first := uint64(0), true; first || cursor != 0; first = false {
				var names []string
				if names, cursor, err = sh.client(db).Scan(ctx, cursor, "", batchKeys).Result(); err != nil {
					return sh.fail(ctx, "SCAN", err)
				}
				names = slices.DeleteFunc(names, own)
				if err := take(batch{sh, db, names}); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// listed walks some keys, each once.
func (s *Side) listed(keys []Key) walk {
	return func(_ context.Context, take func(batch) error) error {
		type place struct {
			sh *shard
			db int
		}
		names := map[place][]string{}
		for _, k := range keys {
			p := place{s.of(k.Name), k.DB}
			if p.sh == nil {
				return fmt.Errorf("%w: no server of the source has the slot of %s", ErrChanged, k)
			}
			if !own(k.Name) {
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

// run has several goroutines work on the batches of a walk, each cut to batchBytes. Very large values go one at a time:
// each keeps a master busy, and several in a row could have it counted as down.
func run(ctx context.Context, w walk, work func(context.Context, batch) error) error {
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
				for _, names := range cut(b.names, sizes) {
					size := min(sizes[0], workers*batchBytes) // that of a large value, which is the only one of its part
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

// sizes are the server's estimates of its keys, in bytes; 0 for one that is gone.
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

// cut makes parts of no more than batchBytes, or of one key.
func cut(names []string, sizes []int64) (parts [][]string) {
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

// value is a key as DUMP has it; without a payload it is not there.
type value struct {
	payload string
	// expires is in milliseconds since 1970; 0 is never.
	expires int64
}

// footer ends a payload: two bytes for the version of its format, and a checksum.
const footer = 10

// read fetches the values of a batch.
func (b batch) read(ctx context.Context) ([]value, error) {
	each := 3
	if b.from.absolute {
		each = 2
	}
	commands := make([]command, 0, each*len(b.names))
	for _, name := range b.names {
		if b.from.absolute {
			commands = append(commands, command{"DUMP", name}, command{"PEXPIRETIME", name})
		} else { // the server's own clock, right beside: this machine's can differ, and a DUMP can take long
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
				return nil, b.from.fail(ctx, fmt.Sprint(r.Args()[0], " of ", Key{b.db, b.names[i]}), err)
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
				return nil, fmt.Errorf("TIME on %s: the reply is %v", b.from.server, of[2].Val())
			}
			values[i] = value{payload, now[0]*1000 + now[1]/1000 + when}
		}
	}
	return values, nil
}
