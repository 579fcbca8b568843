package keycopy

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"sync"
	"time"
)

// Selection is a part of a source's keys. The zero value selects everything.
type Selection struct {
	// Pattern is the argument of --match.
	Pattern string `json:"pattern"`
	// DB is the only database to restore, if --db is given.
	DB *int `json:"db,omitempty"`
	// Prefix is put before each name in the group.
	Prefix string `json:"add_prefix,omitempty"`
}

// Has reports whether a key of the source is selected.
func (s Selection) Has(db int, name string) bool { return !s.skipsDB(db) && !s.skipsName(name) }

func (s Selection) skipsDB(db int) bool { return s.DB != nil && *s.DB != db }

func (s Selection) skipsName(name string) bool { return s.Pattern != "" && !matches(s.Pattern, name) }

// Limit limits the checks and copies of a source to the selected keys, and leaves out its functions if there is a
// pattern. Count still includes every key.
func (s *Side) Limit(keys Selection) { s.selection = keys }

// withPrefix returns the keys under their names in the target, which decide their slots.
func (l loaded) withPrefix(prefix string) loaded {
	if prefix != "" {
		l.names = slices.Clone(l.names)
		for i, name := range l.names {
			l.names[i] = prefix + name
		}
	}
	return l
}

// KeyList summarizes a set of keys.
type KeyList struct {
	// Keys counts the keys. Examples lists up to three of them.
	Keys     int64 `json:"keys"`
	Examples []Key `json:"examples,omitempty"`
}

// Add counts a key.
func (l *KeyList) Add(db int, name string) {
	if l.Keys++; len(l.Examples) < 3 {
		l.Examples = append(l.Examples, Key{db, strings.Clone(name)})
	}
}

// Survey predicts what CopySelected would do to a target that is in use.
type Survey struct {
	// Replace is set if existing keys are replaced.
	Replace bool `json:"replace"`
	// Missing lists the matching, unexpired keys that the group lacks.
	Missing KeyList `json:"missing"`
	// Existing lists the matching keys that the group has, with any value.
	Existing KeyList `json:"existing"`
	// Expired lists the matching keys that are not restored, because their expiry time in the source has passed.
	Expired KeyList `json:"expired"`

	growth map[*shard]growth
}

// growth is what a copy adds to a master: new keys, the size of all that is written, and the part of that size which
// replaces nothing.
type growth struct{ keys, written, bytes int64 }

// Add looks up the selected keys of a source in the target. It includes the checks of CheckSnapshot. progress is never
// called concurrently. It sees the expired keys of a snapshot, but not those of a server, which hides them.
func (v *Survey) Add(ctx context.Context, from, to *Side, progress func()) error {
	if v.growth == nil {
		v.growth = map[*shard]growth{}
	}
	if err := from.checkSnapshotVersion(ctx, to); err != nil {
		return err
	}
	s := &surveyor{Survey: v, to: to, prefix: from.selection.Prefix, progress: progress}
	longest := to.sizeCheck(ctx).longest()
	err := runBatches(ctx, from.walkAll, func(ctx context.Context, b batch) error {
		return s.lookUp(ctx, loaded{b, make([]value, len(b.names))}, func(l loaded) (int64, error) {
			size, err := l.totalSize(ctx)
			return size + int64(len(l.names))*expiryOverhead, err
		})
	})
	if err != nil {
		return err
	}
	return from.runSnapshot(ctx, &v.Expired, func(ctx context.Context, l loaded) error {
		return s.lookUp(ctx, l, func(l loaded) (int64, error) { return from.snapshot.measure(ctx, l, longest) })
	})
}

// surveyor adds concurrent batches to a Survey.
type surveyor struct {
	*Survey
	to       *Side
	prefix   string
	progress func()
	mu       sync.Mutex
}

// lookUp adds a batch to the survey. measure estimates the memory of the keys that would be written.
func (s *surveyor) lookUp(ctx context.Context, l loaded, measure func(loaded) (int64, error)) error {
	for sh, own := range l.withPrefix(s.prefix).byShard(s.to) {
		if err := sh.hasDatabases(ctx, Count{Databases: map[int]int64{l.db: int64(len(l.names))}}); err != nil {
			return err
		}
		exists, err := batch{sh, l.db, own.names}.exist(ctx)
		if err != nil {
			return err
		}
		written, replaced := loaded{batch: batch{from: l.from, db: l.db}}, batch{from: sh, db: l.db}
		s.mu.Lock()
		for i, name := range own.names {
			if !exists[i] {
				s.Missing.Add(l.db, name)
			} else if s.Existing.Add(l.db, name); s.Replace {
				replaced.names = append(replaced.names, name)
			} else {
				continue
			}
			written.add(name[len(s.prefix):], own.values[i])
		}
		s.mu.Unlock()
		size, err := measure(written)
		size += int64(len(written.names) * len(s.prefix))
		freed, failed := replaced.totalSize(ctx)
		if err = errors.Join(err, failed); err != nil {
			return err
		}
		s.mu.Lock()
		g := s.growth[sh]
		s.growth[sh] = growth{g.keys + int64(len(written.names)-len(replaced.names)), g.written + size, g.bytes + max(size-freed, 0)}
		s.progress()
		s.mu.Unlock()
	}
	return nil
}

func (b batch) totalSize(ctx context.Context) (int64, error) {
	sizes, err := b.sizes(ctx)
	return sum(sizes), err
}

// CheckMemory fails if the copy would make a master evict keys or reject writes, or if Check has seen a value that is
// too large. It returns the size of the data to write.
func (v *Survey) CheckMemory(ctx context.Context, to *Side) (written int64, _ error) {
	sizes := to.sizeCheck(ctx)
	for sh, g := range v.growth {
		now, err := sh.info(ctx)
		if err != nil {
			return 0, err
		}
		// Input buffers, the replication backlog and larger hash tables also count towards maxmemory.
		buffers := min(g.written, max(workers*batchBytes, sizes.payload))
		backlog := min(g.written, max(now.number("repl_backlog_size")-now.number("repl_backlog_histlen"), 0))
		keys := now.count()
		tables := tableGrowth(keys.Keys, g.keys) + tableGrowth(keys.Expiring, g.keys)
		need := g.bytes + buffers + backlog + tables
		if err := sh.checkHeadroom(now, need); err != nil && !to.mayRaise(now, now.counted()+need-now.number("maxmemory")) {
			return 0, errors.Join(err, sizes.result())
		}
		written += g.written
	}
	return written, sizes.result()
}

// tableGrowth returns the size of the hash table that a server allocates if more keys take it past a power of two.
func tableGrowth(keys, more int64) int64 {
	const pointer = 8
	if after := bits.Len64(uint64(keys + more)); after > bits.Len64(uint64(keys)) {
		return pointer << after
	}
	return 0
}

// counted returns the memory that counts against maxmemory.
func (i info) counted() int64 { return i.number("used_memory") - i.number("mem_not_counted_for_evict") }

// checkHeadroom fails if the master cannot take need more bytes alongside its data.
func (sh *shard) checkHeadroom(now info, need int64) error {
	limit, name, advice := now.number("maxmemory"), "maxmemory", "raise maxmemory in the spec"
	if limit == 0 {
		limit, name, advice = now.number("total_system_memory"), "host's memory", "delete other keys"
	}
	free := max(limit-now.counted(), 0)
	if need <= free {
		return nil
	}
	return fmt.Errorf("%s needs about %d MiB for these keys, but only %d MiB of its %s is free, so it would evict other keys or "+
		"reject writes: %s, or use a narrower pattern", sh.server, need>>20+1, free>>20, name, advice)
}

// CopySelected copies the selected keys into a target that is in use. It deletes no key and changes no function. Without
// replace, the server itself rejects each key that exists by then. It stops if a master runs short of memory.
func CopySelected(ctx context.Context, from, to *Side, replace bool, progress func(Done)) (Done, error) {
	t := &transfer{to: to, progress: progress, keep: !replace, inUse: true, prefix: from.selection.Prefix}
	err := t.copyKeys(ctx, from)
	return t.done, err
}

// withoutExpiring drops the keys that have expired or are about to, since writing one would delete the target's key.
func (l loaded) withoutExpiring(now time.Time) loaded {
	rest := loaded{batch: batch{from: l.from, db: l.db}}
	for i, v := range l.values {
		if !v.missing() && !v.expiresSoon(now) {
			rest.add(l.names[i], v)
		}
	}
	return rest
}

// dropExisting removes the keys that the master would reject, whose values would still need room in its input buffer.
func (t *transfer) dropExisting(ctx context.Context, sh *shard, l *loaded) error {
	exists, err := batch{sh, l.db, l.names}.exist(ctx)
	rest := loaded{batch: batch{from: l.from, db: l.db}}
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, found := range exists {
		if found {
			t.done.Existing++
		} else {
			rest.add(l.names[i], l.values[i])
		}
	}
	*l = rest
	return err
}

// checkBeforeWrite fails if clients have used up the memory since the survey, or the master has changed.
func (sh *shard) checkBeforeWrite(ctx context.Context, r request) error {
	now, err := sh.checkUnchanged(ctx)
	if err != nil {
		return err
	}
	return sh.checkHeadroom(now, int64(len(r.bytes)))
}
