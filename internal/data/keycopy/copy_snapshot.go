package keycopy

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/internal/format/rdb"
)

// Snapshot holds keys that stay in an RDB file, which is read again for each pass over them. It supplements a temporary
// server that has the rest of the data set, and that loads single values when an engine has to interpret them.
type Snapshot struct {
	file     io.ReaderAt
	excluded func(*rdb.Record) bool
	count    Count
	version  uint16
	// staged numbers the values that are loaded temporarily.
	staged atomic.Int64
}

// SplitSnapshot verifies an RDB file, and divides it. The function libraries, redfleet's own keys, keys larger than a
// batch and those that exclude selects are written to rest, as another RDB file. The result has all other keys.
func SplitSnapshot(ctx context.Context, file io.ReaderAt, exclude func(name string) bool, rest io.Writer) (*Snapshot, error) {
	s := &Snapshot{file: file, count: Count{Databases: map[int]int64{}}}
	s.excluded = func(r *rdb.Record) bool { return r.Size > batchBytes || IsOwnKey(r.Name) || exclude(r.Name) }
	return s, s.scan(ctx, func(r *rdb.Record) error {
		if s.version == 0 { // the first record is the signature
			head, err := rdb.Head([]byte(r.Raw + "\xff"))
			s.version = uint16(head.Version)
			if err != nil {
				return err
			}
		}
		if !r.IsKey || s.excluded(r) {
			_, err := io.WriteString(rest, r.Raw)
			return err
		}
		s.count.Keys++
		s.count.Databases[r.DB]++
		s.count.Expiring += min(r.Expires, 1)
		return nil
	})
}

// Expiring counts the keys that have an expiry.
func (s *Snapshot) Expiring() int64 { return s.count.Expiring }

func (s *Snapshot) scan(ctx context.Context, visit func(*rdb.Record) error) error {
	return rdb.Scan(io.NewSectionReader(s.file, 0, math.MaxInt64), func(r *rdb.Record) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return visit(r)
	})
}

// Attach adds the keys of a snapshot to a side that is one temporary server, and makes that server writable.
func (s *Side) Attach(ctx context.Context, snapshot *Snapshot) error {
	s.snapshot = snapshot
	for _, setting := range []string{"appendonly", "replica-read-only"} {
		if _, err := s.shards[0].do(ctx, "CONFIG", "SET", setting, "no"); err != nil {
			return err
		}
	}
	return nil
}

// walkSnapshot calls take with batches of the snapshot's unexpired keys, and their sizes on a server. The payloads
// have no checksums yet. Plain strings and their names share the scanner's memory, so skipped records count as size too.
// expired, if not nil, receives the selected keys that have expired.
func (s *Side) walkSnapshot(ctx context.Context, expired *KeyList, take func(l loaded, size int64) error) error {
	if s.snapshot == nil {
		return nil
	}
	var l loaded
	var size, keys, now int64
	end := string(binary.LittleEndian.AppendUint16(nil, s.snapshot.version)) + noChecksum
	err := s.snapshot.scan(ctx, func(r *rdb.Record) error {
		if !r.IsKey || !s.selection.Has(r.DB, r.Name) || s.snapshot.excluded(r) {
			size += int64(len(r.Raw) * min(len(l.names), 1))
			return nil
		}
		if keys++; keys > s.snapshot.count.Keys {
			return errors.New("the snapshot was modified while it was being read")
		}
		if len(l.names) == batchKeys || len(l.names) > 0 && (r.DB != l.db || size+r.Size > batchBytes) {
			if err := take(l, size); err != nil {
				return err
			}
			l, size = loaded{}, 0
		}
		if l.from == nil {
			l, now = loaded{batch{s.shards[0], 0, make([]string, 0, batchKeys)}, make([]value, 0, batchKeys)}, time.Now().UnixMilli()
		}
		if r.Expires == 0 || r.Expires >= now {
			text, plain := plainString(r.Type, r.Value)
			name := r.Name
			l.db = r.DB
			if !plain {
				name, text = strings.Clone(name), string([]byte{r.Type})+r.Value+end
			}
			l.add(name, value{text, r.Expires, plain})
		} else if expired != nil {
			expired.Add(r.DB, r.Name)
		}
		size += r.Size * int64(min(len(l.names), 1))
		return nil
	})
	if err != nil || len(l.names) == 0 {
		return err
	}
	return take(l, size)
}

// runSnapshot processes the batches of the snapshot concurrently, within the same limits as runBatches.
func (s *Side) runSnapshot(ctx context.Context, expired *KeyList, work func(context.Context, loaded) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(1 + workers)
	g.Go(func() error {
		return s.walkSnapshot(ctx, expired, func(l loaded, size int64) error {
			release, err := l.from.reserve(ctx, 2*size) // each payload is copied again to add its checksum
			if err == nil {
				g.Go(func() error {
					defer release()
					return work(ctx, l)
				})
			}
			return err
		})
	})
	return g.Wait()
}

// CheckSnapshot is Check for the source's snapshot, if it has one. It also tests that each value loads, and returns a
// generous estimate of the memory that each shard of the target needs. progress is never called concurrently.
func CheckSnapshot(ctx context.Context, from, to *Side, progress func(keys int64)) ([]int64, error) {
	needs, longest := make([]int64, len(to.shards)), to.sizeCheck(ctx).longest()
	if from.snapshot == nil {
		return needs, nil
	}
	for _, target := range to.shards {
		if err := target.hasDatabases(ctx, from.snapshot.count); err != nil {
			return nil, err
		}
	}
	if err := from.checkSnapshotVersion(ctx, to); err != nil {
		return nil, err
	}
	var mu sync.Mutex
	var keys int64
	return needs, from.runSnapshot(ctx, nil, func(ctx context.Context, l loaded) error {
		for sh, own := range l.byShard(to) {
			need, err := from.snapshot.measure(ctx, *own, longest)
			if err != nil {
				return err
			}
			mu.Lock()
			if i := slices.Index(to.shards, sh); i >= 0 {
				needs[i] += need
			}
			keys += int64(len(own.names))
			progress(keys)
			mu.Unlock()
		}
		return nil
	})
}

// checkSnapshotVersion returns ErrNewer if the side has a snapshot in a format that the target rejects.
func (s *Side) checkSnapshotVersion(ctx context.Context, to *Side) error {
	if s.snapshot == nil {
		return nil
	}
	return to.each(ctx, func(ctx context.Context, target *shard) error {
		return target.checkReadsVersion(ctx, s.shards[0], s.snapshot.version)
	})
}

// The most that a server spends on keeping a key and an expiry, besides the name and value.
const keyOverhead, expiryOverhead = 128, 56

// measure loads each value but the plain strings into the temporary server, and estimates the memory of all of them.
func (s *Snapshot) measure(ctx context.Context, l loaded, longest int64) (need int64, _ error) {
	var r request
	var bytes int64
	staged := s.stagingKey()
	for i, name := range l.names {
		v := l.values[i]
		if int64(len(v.payload)) > longest {
			return 0, fmt.Errorf("the value of %s is too large for the target", Key{l.db, name})
		}
		if !v.plain {
			r.add("RESTORE", staged, "0", l.from.convert(nil, v.payload))
			r.add("MEMORY", "USAGE", staged, "SAMPLES", "0")
			r.add("DEL", staged)
		} else {
			bytes += int64(len(v.payload))
		}
		bytes, need = bytes+int64(len(name)), need+keyOverhead+min(v.expires, 1)*expiryOverhead
	}
	replies, err := l.from.exchange(ctx, 0, r)
	for i := 0; err == nil && i < len(replies); i += 3 {
		bytes, err = bytes+replies[i+1].number, errors.Join(replies[i].err(), replies[i+1].err())
	}
	if err != nil { // not wrapped: a value that crashes the server is no reason to wait for a failover
		return 0, errors.New("a value cannot be loaded: " + err.Error())
	}
	return need + bytes + bytes/4, nil // the allocator rounds sizes up by at most a quarter
}

func (s *Snapshot) stagingKey() string {
	return ownPrefix + "value:" + strconv.FormatInt(s.staged.Add(1), 10)
}

// contents returns a contentReader for the keys of l, which loads their values into the temporary server for a moment.
func (s *Snapshot) contents(l loaded) contentReader {
	return func(ctx context.Context, _ int, keys []mismatch) ([]content, error) {
		var load, remove request
		staged := slices.Clone(keys)
		for i, m := range keys {
			staged[i].name = s.stagingKey()
			v := l.values[slices.Index(l.names, m.name)].dumped()
			load.add("RESTORE", staged[i].name, "0", l.from.convert(nil, v.payload))
			remove.add("DEL", staged[i].name)
		}
		replies, err := l.from.exchange(ctx, 0, load)
		for i := 0; err == nil && i < len(replies); i++ {
			err = replies[i].err()
		}
		if err != nil {
			return nil, err
		}
		all, err := l.from.contents(ctx, 0, staged)
		_, failed := l.from.exchange(ctx, 0, remove)
		return all, errors.Join(err, failed)
	}
}

// compareSnapshot passes the snapshot's keys to compare, with the shard of other that serves them.
func (s *Side) compareSnapshot(ctx context.Context, other *Side, compare func(context.Context, loaded, *shard) error) error {
	return s.runSnapshot(ctx, nil, func(ctx context.Context, l loaded) error {
		for sh, own := range l.byShard(other) {
			if sh == nil {
				continue
			}
			if err := compare(ctx, *own, sh); err != nil {
				return err
			}
		}
		return nil
	})
}

// withoutSnapshot calls use with a subset of in that lacks the snapshot's keys.
func (s *Side) withoutSnapshot(ctx context.Context, in Subset, use func(Subset) error) error {
	if s.snapshot == nil {
		return use(in)
	}
	seen, err := newKeySet(s.snapshot.count.Keys)
	if err != nil {
		return err
	}
	defer seen.free()
	err = s.walkSnapshot(ctx, nil, func(l loaded, _ int64) error {
		for _, name := range l.names {
			seen.add(Key{l.db, name})
		}
		return nil
	})
	if err != nil {
		return err
	}
	return use(func(k Key) bool { return !seen.has(k) && (in == nil || in(k)) })
}
