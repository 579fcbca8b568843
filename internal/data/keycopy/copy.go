package keycopy

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// Done is the progress of a copy.
type Done struct {
	// Keys and Bytes count the payloads written. Gone counts keys absent from the source and
	// unlinked at the target.
	Keys, Bytes, Gone int64
}

// Copy copies the function libraries and the keys of all databases, with absolute expiry times. It
// overwrites existing keys and keeps the target's other keys. progress may be nil and is never
// called concurrently.
func Copy(ctx context.Context, from, to *Side, progress func(Done)) (Done, error) {
	if err := copyFunctions(ctx, from, to, false); err != nil {
		return Done{}, err
	}
	return transfer(ctx, from.walkAll, to, progress)
}

// CopyKeys copies the given keys. Keys absent from the source are deleted at the target.
func CopyKeys(ctx context.Context, from, to *Side, keys []Key) (Done, error) {
	return transfer(ctx, from.walkKeys(keys), to, nil)
}

func transfer(ctx context.Context, w walk, to *Side, progress func(Done)) (done Done, err error) {
	var mu sync.Mutex
	err = runBatches(ctx, w, func(ctx context.Context, b batch) error {
		values, err := b.read(ctx)
		if err != nil {
			return err
		}
		if err := to.write(ctx, b, values); err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		for _, v := range values {
			if v.payload == "" {
				done.Gone++
			} else {
				done.Keys, done.Bytes = done.Keys+1, done.Bytes+int64(len(v.payload))
			}
		}
		if progress != nil {
			progress(done)
		}
		return nil
	})
	return done, err
}

func (s *Side) write(ctx context.Context, b batch, values []value) error {
	commands, bytes := map[*shard][]command{}, map[*shard]int{}
	for i, name := range b.names {
		sh := s.shardOf(name)
		if sh == nil {
			return fmt.Errorf("%w: no target master owns the slot of %s", ErrChanged, Key{b.db, name})
		}
		c := command{"UNLINK", name}
		if v := values[i]; v.payload != "" {
			c = command{"RESTORE", name, v.expires, sh.convert(b.from, v.payload), "REPLACE", "ABSTTL"}
		}
		commands[sh], bytes[sh] = append(commands[sh], c), bytes[sh]+len(name)+len(values[i].payload)+commandBytes
	}
	g, ctx := errgroup.WithContext(ctx)
	for sh, own := range commands {
		g.Go(func() error { return sh.write(ctx, b, own, bytes[sh]) })
	}
	return g.Wait()
}

func (sh *shard) write(ctx context.Context, b batch, commands []command, bytes int) error {
	writes, replicas := len(commands), sh.pace.due(bytes)
	if replicas > 0 {
		commands = append(commands, command{"WAIT", replicas, paceWait.Milliseconds()})
	}
	replies, err := sh.pipeline(ctx, b.db, commands...)
	if err != nil {
		return err
	}
	for i, r := range replies[:writes] {
		switch err := r.Err(); {
		case err == nil:
		case refusedAsNewer(err) && !sh.converts[b.from]:
			return newerFormatError(b.from, sh)
		case refusedAsUnreadable(err):
			return sh.rejectedKey(ctx, b.from, Key{b.db, commands[i][1].(string)}, commands[i][3].(string))
		default:
			return sh.wrapError(ctx, fmt.Sprint(commands[i][0], " of ", Key{b.db, commands[i][1].(string)}), err)
		}
	}
	if replicas > 0 {
		if reached, err := replies[writes].Int64(); err == nil && reached < replicas {
			sh.pace.replicas.Store(reached)
		}
	}
	return nil
}

const (
	// commandBytes is the approximate overhead of a RESTORE in the replication stream.
	commandBytes = 80
	// paceBytes is the amount written between WAITs: a quarter of the default soft limit of a
	// replica's output buffer.
	paceBytes = 16 << 20
	paceWait  = 10 * time.Second
)

// throttle throttles a copy so that the master does not disconnect lagging replicas and force a full
// sync. A replica that misses one WAIT is not waited for again.
type throttle struct{ bytes, replicas atomic.Int64 }

// due records written bytes and returns the number of replicas to wait for, or 0.
func (p *throttle) due(bytes int) int64 {
	if now := p.bytes.Add(int64(bytes)); now/paceBytes == (now-int64(bytes))/paceBytes {
		return 0
	}
	return p.replicas.Load()
}
