package keycopy

import (
	"cmp"
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/internal/format/rdb"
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
			if s.selection.skipsDB(db) {
				continue
			}
			var selected []string
			for cursor := ""; cursor != "0"; {
				var names []string
				if names, cursor, err = sh.scan(ctx, db, cmp.Or(cursor, "0"), batchKeys, ""); err != nil {
					return err
				}
				if s.selection.Pattern != "" { // a page may have few matches, so collect a full batch
					selected = append(selected, slices.DeleteFunc(names, s.selection.skipsName)...)
					if len(selected) == 0 || len(selected) < batchKeys && cursor != "0" {
						continue
					}
					names, selected = selected, nil
				}
				if err := take(batch{sh, db, names}); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// scan visits about count keys, and returns their names and the next cursor. It omits redfleet's own keys and, if kind
// is set, keys of other types.
func (sh *shard) scan(ctx context.Context, db int, cursor string, count int, kind string,
) (names []string, next string, _ error) {
	args := []string{cursor, "COUNT", strconv.Itoa(count)}
	if kind != "" {
		args = append(args, "TYPE", kind)
	}
	var r request
	r.add("SCAN", args...)
	replies, err := sh.exchange(ctx, db, r)
	if err != nil {
		return nil, "", err
	}
	page := replies[0].items
	if err := replies[0].err(); err != nil {
		return nil, "", sh.wrapError(ctx, "SCAN", err)
	} else if len(page) != 2 || page[0].text == "" {
		return nil, "", fmt.Errorf("SCAN on %s: unexpected reply", sh.server)
	}
	names = make([]string, 0, len(page[1].items))
	for _, name := range page[1].items {
		if !isOwnKey(name.text) {
			names = append(names, name.text)
		}
	}
	return names, page[0].text, nil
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

// runBatches processes the batches of w concurrently.
func runBatches(ctx context.Context, w walk, work func(context.Context, batch) error) error {
	g, ctx := errgroup.WithContext(ctx)
	batches := make(chan batch, workers)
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
				if err := work(ctx, b); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// eachPart splits the batch by batchBytes, and calls work for each part in order.
func (b batch) eachPart(ctx context.Context, work func(part batch, sizes []int64) error) error {
	sizes, err := b.sizes(ctx)
	if err != nil {
		return err
	}
	for _, names := range splitBySize(b.names, sizes) {
		release, err := b.from.reserve(ctx, sizes[0]) // a large value is alone in its part
		if err != nil {
			return err
		}
		freeMemory(sizes[0])
		err = work(batch{b.from, b.db, names}, sizes[:len(names)])
		freeMemory(sizes[0])
		if release(); err != nil {
			return err
		}
		sizes = sizes[len(names):]
	}
	return nil
}

// freeMemory collects garbage before and after a very large value, whose copies would otherwise add to it.
func freeMemory(size int64) {
	if size > workers*batchBytes {
		debug.FreeOSMemory()
	}
}

// reserve waits until size bytes may be processed. Very large values are processed one at a time, because several
// together could block a master until it is marked down.
func (sh *shard) reserve(ctx context.Context, size int64) (release func(), _ error) {
	size = min(size, workers*batchBytes)
	if sh.capacity.Acquire(ctx, size) != nil {
		return nil, context.Cause(ctx)
	}
	return func() { sh.capacity.Release(size) }, nil
}

// readParts reads the batch's values, and calls work for each part of at most batchBytes.
func (b batch) readParts(ctx context.Context, work func(loaded) error) error {
	return b.eachPart(ctx, func(part batch, sizes []int64) error {
		values, err := part.readSmallStrings(ctx, sizes)
		if err != nil {
			return err
		}
		var at []int
		others := batch{from: b.from, db: b.db}
		for i, v := range values {
			if !v.plain {
				at, others.names = append(at, i), append(others.names, part.names[i])
			}
		}
		dumped, err := others.read(ctx)
		if err != nil {
			return err
		}
		for n, i := range at {
			v := dumped[n]
			if p := v.payload; p != "" {
				if text, short := rdb.ShortString(p[0], p[1:len(p)-footer], maxShortString-len(part.names[i])); short {
					v.payload, v.plain = text, true
				}
			}
			values[i] = v
		}
		return work(loaded{part, values})
	})
}

// sizes returns each key's estimated size in bytes, or 0 for a missing key.
func (b batch) sizes(ctx context.Context) ([]int64, error) {
	var r request
	if !b.from.static {
		r.addEach(b.names, "MEMORY", "USAGE")
	} else { // a sample can miss the large elements, and no client waits for this server
		for _, name := range b.names {
			r.add("MEMORY", "USAGE", name, "SAMPLES", "0")
		}
	}
	replies, err := b.from.exchange(ctx, b.db, r)
	sizes := make([]int64, len(replies))
	for i, r := range replies {
		sizes[i] = max(r.number, 0)
		if r.err() != nil {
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

// value is a key's DUMP payload and expiry. It is zero for a missing key.
type value struct {
	payload string
	// expires is in Unix milliseconds, or 0 for no expiry.
	expires int64
	// plain is set for a short string, whose payload is the string itself. MSET and MGET handle those several times
	// faster than RESTORE and DUMP do.
	plain bool
}

func (v value) missing() bool { return v.payload == "" && !v.plain }

// footer is the length of a payload's two-byte RDB version and checksum.
const footer = 10

// loaded is a batch with its values.
type loaded struct {
	batch
	values []value
}

func (l *loaded) add(name string, v value) {
	l.names, l.values = append(l.names, name), append(l.values, v)
}

// byShard divides the keys among the shards of a side. Those that no shard serves are under nil.
func (l loaded) byShard(s *Side) map[*shard]*loaded {
	parts := map[*shard]*loaded{}
	if sh := s.onlyShard(); sh != nil {
		parts[sh] = &l
		return parts
	}
	for i, name := range l.names {
		sh := s.shardOf(name)
		if parts[sh] == nil {
			parts[sh] = &loaded{batch: batch{from: l.from, db: l.db}}
		}
		parts[sh].add(name, l.values[i])
	}
	return parts
}

func (b batch) read(ctx context.Context) ([]value, error) {
	var r request
	r.addEach(b.names, "DUMP")
	replies, expiries, err := b.withExpiries(ctx, r)
	values := make([]value, len(replies))
	for i, r := range replies {
		if err := r.err(); err != nil {
			return nil, b.from.wrapError(ctx, fmt.Sprint("DUMP of ", Key{b.db, b.names[i]}), err)
		}
		if len(r.text) > footer && expiries[i] != gone {
			values[i] = value{payload: r.text, expires: expiries[i]}
		}
	}
	return values, err
}

// gone is the expiry of a key that does not exist.
const gone = -2

// withExpiries sends r, and in the same round trip reads each key's expiry.
func (b batch) withExpiries(ctx context.Context, r request) (_ []reply, expiries []int64, _ error) {
	own, commands := r.commands, []string{"PEXPIRETIME"}
	switch {
	case b.from.static && b.from.began.lacksExpiries(b.db):
		commands = nil
	case b.from.absolute:
		r.addEach(b.names, commands[0])
	default: // read TIME per key: the local clock may differ, and the server can be slow
		commands = []string{"PTTL", "TIME"}
		for _, name := range b.names {
			r.add(commands[0], name)
			r.add(commands[1])
		}
	}
	replies, err := b.from.exchange(ctx, b.db, r)
	if err != nil {
		return nil, nil, err
	}
	expiries = make([]int64, len(b.names))
	for n, r := range replies[own:] {
		i, command := n/len(commands), commands[n%len(commands)]
		switch {
		case r.err() != nil:
			return nil, nil, b.from.wrapError(ctx, fmt.Sprint(command, " of ", Key{b.db, b.names[i]}), r.err())
		case command != "TIME":
			expiries[i] = r.number
		case expiries[i] >= 0:
			now, ok := r.unixMilli()
			if !ok {
				return nil, nil, fmt.Errorf("TIME on %s: unexpected reply", b.from.server)
			}
			expiries[i] += now
		}
	}
	for i, when := range expiries {
		if when == -1 {
			expiries[i] = 0
		}
	}
	return replies[:own], expiries, nil
}

// unixMilli converts the reply to TIME.
func (r reply) unixMilli() (_ int64, ok bool) {
	var parts []int64
	for _, item := range r.items {
		n, err := strconv.ParseInt(item.text, 10, 64)
		if item.kind == ':' {
			n = item.number
		} else if err != nil {
			return 0, false
		}
		parts = append(parts, n)
	}
	if len(parts) != 2 {
		return 0, false
	}
	return parts[0]*1000 + parts[1]/1000, true
}

// types returns the reply to TYPE for each key.
func (b batch) types(ctx context.Context) ([]reply, error) {
	replies, err := b.askEach(ctx, "TYPE")
	for i := 0; err == nil && i < len(replies); i++ {
		if err = replies[i].err(); err != nil {
			err = b.from.wrapError(ctx, fmt.Sprint("TYPE of ", Key{b.db, b.names[i]}), err)
		}
	}
	return replies, err
}

// lacksDatabase reports whether the server has no database db.
func (sh *shard) lacksDatabase(ctx context.Context, db int) bool {
	return db != 0 && isReply(sh.client(db).Ping(ctx).Err())
}

// where returns the keys that keep selects, with their positions in b.
func (b batch) where(keep func(i int) bool) (some batch, at []int) {
	some = batch{from: b.from, db: b.db}
	for i, name := range b.names {
		if keep(i) {
			some.names, at = append(some.names, name), append(at, i)
		}
	}
	return some, at
}
