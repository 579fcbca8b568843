package keycopy

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/internal/text"
)

// Done is the progress of a copy.
type Done struct {
	// Keys and Bytes count the payloads written. Gone counts keys absent from the source and
	// unlinked at the target.
	Keys, Bytes, Gone int64
	// Existing counts those of Keys that the target already had, and kept.
	Existing int64
	// Kept lists the first 1,000 keys that CopyMissing found at the target. It may have written them itself.
	Kept []Key
}

// Pace describes a pass over about total keys that has reached done after elapsed.
func Pace(done, total int64, elapsed time.Duration) string {
	rate := float64(max(done, 1)) / max(elapsed, time.Millisecond).Seconds()
	left := time.Duration(float64(max(total-done, 0))/rate+0.5) * time.Second
	return fmt.Sprintf("%d of about %s (%.0f keys/s, %s left)", done, text.Count(int(total), "key"), rate, left)
}

// Copy copies the function libraries and the keys of all databases, with absolute expiry times. It
// overwrites existing keys and keeps the target's other keys. progress may be nil and is never
// called concurrently.
func Copy(ctx context.Context, from, to *Side, progress func(Done)) (Done, error) {
	return (&transfer{to: to, progress: progress}).copyAll(ctx, from)
}

// CopyMissing is like Copy, but never replaces a key of the target, even one that a client creates meanwhile.
func CopyMissing(ctx context.Context, from, to *Side, progress func(Done)) (Done, error) {
	return (&transfer{to: to, progress: progress, keep: true}).copyAll(ctx, from)
}

func (t *transfer) copyAll(ctx context.Context, from *Side) (Done, error) {
	if err := copyFunctions(ctx, from, t.to, false, t.keep); err != nil {
		return Done{}, err
	}
	err := t.copyKeys(ctx, from)
	return t.done, err
}

func (t *transfer) copyKeys(ctx context.Context, from *Side) error {
	if err := runBatches(ctx, from.walkAll, t.copyBatch); err != nil {
		return err
	}
	return from.runSnapshot(ctx, nil, t.write)
}

// CopyKeys copies the given keys. Keys absent from the source are deleted at the target.
func CopyKeys(ctx context.Context, from, to *Side, keys []Key) (Done, error) {
	t := transfer{to: to}
	err := runBatches(ctx, from.walkKeys(keys), t.copyBatch)
	return t.done, err
}

// transfer writes batches to a target, and counts them.
type transfer struct {
	to       *Side
	progress func(Done)
	// keep leaves existing keys as they are.
	keep bool
	// inUse is set if clients depend on the target's other keys and its free memory.
	inUse bool
	// prefix is added to each name, if inUse is set.
	prefix string

	mu   sync.Mutex
	done Done
}

func (t *transfer) copyBatch(ctx context.Context, b batch) error {
	return b.readParts(ctx, func(l loaded) error { return t.write(ctx, l) })
}

func (t *transfer) write(ctx context.Context, l loaded) error {
	if t.inUse {
		l = l.withoutExpiring(time.Now()).withPrefix(t.prefix)
	}
	parts := l.byShard(t.to)
	if lost := parts[nil]; lost != nil {
		return fmt.Errorf("%w: no target master owns the slot of %s", ErrChanged, Key{l.db, lost.names[0]})
	}
	g, ctx := errgroup.WithContext(ctx)
	for sh, own := range parts {
		g.Go(func() error { return sh.write(ctx, *own, t) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, v := range l.values {
		if v.missing() {
			t.done.Gone++
		} else {
			t.done.Keys, t.done.Bytes = t.done.Keys+1, t.done.Bytes+int64(len(v.payload))
		}
	}
	if t.progress != nil {
		t.progress(t.done)
	}
	return nil
}

// written is a command of a request, and the index of its first key.
type written struct {
	command string
	key     int
}

// writeRequest returns the commands that give the keys their values on the server. With keep, they change no
// existing key.
func (sh *shard) writeRequest(l loaded, keep bool) (r request, commands []written) {
	size := commandBytes
	for i, name := range l.names {
		size += len(name) + len(l.values[i].payload) + commandBytes
	}
	r.bytes = make([]byte, 0, size)
	mset, restore := "MSET", []string{"", "", "", "ABSTTL", "REPLACE"}
	if keep {
		mset, restore = "MSETNX", restore[:4]
	}
	var set, pairs []string
	var paired []int
	commands = make([]written, 0, len(l.names))
	for i, name := range l.names {
		switch v := l.values[i]; {
		case v.missing() && keep:
		case v.missing():
			commands = append(commands, written{"UNLINK", i})
			r.add("UNLINK", name)
		case l.fitsMSET(i):
			pairs, paired = append(pairs, name, v.payload), append(paired, i)
		case v.plain:
			if set = append(set[:0], name, v.payload); v.expires != 0 {
				set = append(set, "PXAT", strconv.FormatInt(v.expires, 10))
			}
			if keep {
				set = append(set, "NX")
			}
			commands = append(commands, written{"SET", i})
			r.add("SET", set...)
		default:
			commands = append(commands, written{"RESTORE", i})
			restore[0], restore[1], restore[2] = name, strconv.FormatInt(v.expires, 10), sh.convert(l.from, v.payload)
			r.add("RESTORE", restore...)
		}
	}
	for some := range slices.Chunk(pairs, 2*sh.keysPerCommand()) {
		commands, paired = append(commands, written{mset, paired[0]}), paired[len(some)/2:]
		r.add(mset, some...)
	}
	return r, commands
}

func (sh *shard) write(ctx context.Context, l loaded, t *transfer) error {
	if t.inUse && t.keep {
		if err := t.dropExisting(ctx, sh, &l); err != nil {
			return err
		}
	}
	r, commands := sh.writeRequest(l, t.keep)
	if t.inUse {
		if err := sh.checkBeforeWrite(ctx, r); err != nil {
			return err
		}
	}
	replies, err := sh.exchangeThrottled(ctx, l.db, r)
	if err != nil {
		return err
	}
	incomplete := false
	for i, c := range commands {
		switch err, key := replies[i].err(), (Key{l.db, l.names[c.key]}); {
		case replies[i].kind == '$', err != nil && strings.HasPrefix(err.Error(), "BUSYKEY"): // SET NX replies with null
			t.noteKept(key)
		case err == nil: // MSETNX sets no key if one exists
			incomplete = incomplete || c.command == "MSETNX" && replies[i].number == 0
		case refusedAsNewer(err) && !sh.converts[l.from]:
			return newerFormatError(l.from, sh)
		case refusedAsUnreadable(err):
			key.Name = key.Name[len(t.prefix):]
			return sh.rejectedKey(ctx, l.from, key, l.values[c.key].dumped().payload)
		default:
			return sh.wrapError(ctx, fmt.Sprint(c.command, " of ", key), err)
		}
	}
	if !incomplete {
		return nil
	}
	singly := loaded{batch: batch{from: l.from, db: l.db}}
	for i, v := range l.values {
		if l.fitsMSET(i) {
			singly.add(l.names[i], v.dumped())
		}
	}
	return sh.write(ctx, singly, t)
}

func (t *transfer) noteKept(k Key) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.done.Existing++; len(t.done.Kept) < maxNamed {
		t.done.Kept = append(t.done.Kept, Key{k.DB, strings.Clone(k.Name)})
	}
}

// fitsMSET reports whether key i can be written together with others.
func (l loaded) fitsMSET(i int) bool {
	v := l.values[i]
	return v.plain && v.expires == 0 && len(l.names[i])+len(v.payload) <= maxShortString
}

// commandBytes is more than the overhead of a RESTORE.
const commandBytes = 100
