package keycopy

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"strconv"
)

const (
	batchKeys = 512
	// batchBytes limits the replies of one pipeline, which the server buffers in memory. A larger
	// value is fetched alone.
	batchBytes = 4 << 20
	// unknownSize is assumed if MEMORY USAGE fails, as on some managed services.
	unknownSize = batchBytes / 16
)

// eachPart splits the batch by batchBytes, and calls work for each part in order.
func (b batch) eachPart(ctx context.Context, work func(part batch, sizes []int64) error) error {
	sizes, err := b.sizes(ctx)
	if err != nil {
		return err
	}
	for _, names := range splitBySize(b.names, sizes, batchBytes) {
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

// CollectLessOften counts untouched memory as live until release is called. A copy allocates quickly but keeps little,
// so garbage collection would take much of its time. Unlike a higher GOGC, this does not multiply large values.
func CollectLessOften() (release func()) {
	ballast := make([]byte, 16<<20)
	return func() { runtime.KeepAlive(ballast) }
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
		usesMGET := !b.from.refusesMGET.Load()
		values, err := part.readPlain(ctx, func(i int) bool { return usesMGET && sizes[i] <= maxPlainString })
		if err != nil {
			return err
		}
		for i, v := range values {
			if p := v.payload; !v.plain && p != "" {
				if text, plain := plainString(p[0], p[1:len(p)-footer]); plain {
					values[i] = value{text, v.expires, true}
				}
			}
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

// splitBySize splits keys into parts of at most limit bytes, or of a single larger key.
func splitBySize[T any](keys []T, sizes []int64, limit int64) (parts [][]T) {
	start, sum := 0, int64(0)
	for i, size := range sizes {
		if i > start && sum+size > limit {
			parts, start, sum = append(parts, keys[start:i]), i, 0
		}
		sum += size
	}
	if start < len(keys) {
		parts = append(parts, keys[start:])
	}
	return parts
}

// value is a key's DUMP payload and expiry. It is zero for a missing key.
type value struct {
	payload string
	// expires is in Unix milliseconds, or 0 for no expiry.
	expires int64
	// plain is set if the payload is a string as clients see it. SET and MGET handle that several times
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

// read returns the DUMP payloads of the keys.
func (b batch) read(ctx context.Context) ([]value, error) {
	return b.readPlain(ctx, func(int) bool { return false })
}

// readPlain is like read, but returns plain values for the strings among the keys that try selects. It uses MGET, which
// unlike GET does not fail on other types, and unlike DUMP does not compress each value or compute its checksum.
func (b batch) readPlain(ctx context.Context, try func(i int) bool) ([]value, error) {
	tried, triedAt := b.where(try)
	dumped, dumpedAt := b.where(func(i int) bool { return !try(i) })
	r := tried.mget()
	mgets := r.commands
	r.addEach(dumped.names, "DUMP")
	replies, expiries, err := b.withExpiries(ctx, r)
	if err != nil {
		return nil, err
	}
	found, values := itemsOf(replies[:mgets]), make([]value, len(b.names))
	if len(found) != len(triedAt) { // the user of an import needs only DUMP, which also reports any other problem
		b.from.refusesMGET.Store(true)
		found = make([]reply, len(triedAt))
	}
	others := batch{from: b.from, db: b.db}
	for n, i := range triedAt {
		if r := found[n]; r.kind != '$' || r.number < 0 || r.number > maxPlainString {
			others.names, dumpedAt = append(others.names, b.names[i]), append(dumpedAt, i)
		} else if expiries[i] != gone {
			values[i] = value{r.text, expiries[i], true}
		}
	}
	more, err := others.askEach(ctx, "DUMP")
	for n, r := range append(replies[mgets:], more...) {
		switch i := dumpedAt[n]; {
		case r.err() != nil:
			return nil, b.from.wrapError(ctx, fmt.Sprint("DUMP of ", Key{b.db, b.names[i]}), r.err())
		case len(r.text) > footer && expiries[i] != gone:
			values[i] = value{payload: r.text, expires: expiries[i]}
		}
	}
	return values, err
}

// gone is the expiry of a key that does not exist.
const gone = -2

// withExpiries sends r, and then reads each key's expiry, usually in the same round trip.
func (b batch) withExpiries(ctx context.Context, r request) (_ []reply, expiries []int64, _ error) {
	if len(b.names) == 0 || b.from.mayHaveExpiries.Load() {
		return b.withEachExpiry(ctx, r)
	}
	r.add("INFO", "keyspace") // far cheaper than a command for each key
	replies, err := b.from.exchange(ctx, b.db, r)
	if err != nil {
		return nil, nil, err
	}
	last := len(replies) - 1
	if now := parseInfo(replies[last].text); now.lacksExpiries(b.db) {
		return replies[:last], make([]int64, len(b.names)), nil
	} else if now.count().Expiring > 0 {
		b.from.mayHaveExpiries.Store(true)
	}
	_, expiries, err = b.withEachExpiry(ctx, request{})
	return replies[:last], expiries, err
}

func (b batch) withEachExpiry(ctx context.Context, r request) (_ []reply, expiries []int64, _ error) {
	own, commands := r.commands, []string{"PEXPIRETIME"}
	if b.from.absolute {
		r.addEach(b.names, commands[0])
	} else { // read TIME per key: the local clock may differ, and the server can be slow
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
