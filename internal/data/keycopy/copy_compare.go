package keycopy

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"
)

// Compare compares all keys in the slots that both sides cover.
func Compare(ctx context.Context, a, b *Side) (Diff, error) {
	return Subset(nil).Compare(ctx, a, b, nil)
}

// tally adds up the results of concurrent comparisons.
type tally struct {
	progress func(keys int64)

	mu  sync.Mutex
	all Diff
}

func (t *tally) add(d Diff) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.all.Add(d); t.progress != nil {
		t.progress(t.all.Equal + t.all.Differing() + t.all.Uncompared)
	}
}

func (t *tally) result() Diff {
	slices.SortFunc(t.all.Keys, func(a, b Difference) int { return strings.Compare(a.Key.Name, b.Key.Name) })
	return t.all
}

// gather splits the selected keys on the servers of side by the other side's shards, and adds up what compare finds.
func (t *tally) gather(ctx context.Context, side, other *Side, in Subset,
	compare func(batch, context.Context, *shard) (Diff, error),
) error {
	return runBatches(ctx, side.walkAll, func(ctx context.Context, b batch) error {
		names := map[*shard][]string{}
		for _, name := range b.names {
			if sh := other.shardOf(name); sh != nil && (in == nil || in(Key{b.db, name})) {
				names[sh] = append(names[sh], name)
			}
		}
		for sh, own := range names {
			d, err := compare(batch{b.from, b.db, own}, ctx, sh)
			if err != nil {
				return err
			}
			t.add(d)
		}
		return nil
	})
}

// readFrom reads the same keys from other, in the same form where it can. All are missing if other lacks the database.
func (l loaded) readFrom(ctx context.Context, other *shard) ([]value, error) {
	if other.lacksDatabase(ctx, l.db) {
		return make([]value, len(l.names)), nil
	}
	return batch{other, l.db, l.names}.readPlain(ctx, func(i int) bool { return l.values[i].plain })
}

// exist reports for each key whether the server has it.
func (b batch) exist(ctx context.Context) ([]bool, error) {
	replies, err := b.askEach(ctx, "EXISTS")
	exists := make([]bool, len(replies))
	for i, r := range replies {
		if err := r.err(); err != nil {
			return nil, b.from.wrapError(ctx, "EXISTS", err)
		}
		exists[i] = r.number > 0
	}
	return exists, err
}

func (b batch) extra(ctx context.Context, other *shard) (d Diff, err error) {
	if !other.lacksDatabase(ctx, b.db) {
		exists, err := batch{other, b.db, b.names}.exist(ctx)
		if err != nil {
			return d, err
		}
		var lacking []string
		for i, name := range b.names {
			if !exists[i] {
				lacking = append(lacking, name)
			}
		}
		b.names = lacking
	}
	lacking, err := b.compare(ctx, other) // skips expired keys
	for _, difference := range lacking.Keys {
		if difference.How == Missing {
			d.note(difference.Key, Extra)
		}
	}
	return d, err
}

func (b batch) compare(ctx context.Context, other *shard) (d Diff, err error) {
	err = b.readParts(ctx, func(l loaded) error {
		part, err := l.compareWith(ctx, other, b.from.contents)
		d.Add(part)
		return err
	})
	return d, err
}

// contentReader reads the values of some keys as commands return them.
type contentReader func(ctx context.Context, db int, keys []mismatch) ([]content, error)

// compareWith compares the keys with those of other. contents reads the values of l.
func (l loaded) compareWith(ctx context.Context, other *shard, contents contentReader) (d Diff, err error) {
	there, err := l.readFrom(ctx, other)
	if err != nil {
		return d, err
	}
	now := time.Now()
	var doubtful []mismatch
	for i, name := range l.names {
		k, v, w := Key{l.db, name}, l.values[i], there[i]
		switch {
		case v.missing() && (w.missing() || w.expiresSoon(now)), w.missing() && v.expiresSoon(now):
		case w.missing() && v.hasFieldExpiry():
			doubtful = append(doubtful, mismatch{name, true, v.expires, Missing, false})
		case v.missing() && w.hasFieldExpiry():
			doubtful = append(doubtful, mismatch{name, true, w.expires, Extra, false})
		case w.missing():
			d.note(k, Missing)
		case v.missing():
			d.note(k, Extra)
		case !l.from.sameExpiry(other, v.expires, w.expires):
			d.note(k, OtherExpiry)
		default:
			switch equal, differ := comparePayloads(v, w); {
			case equal:
				d.note(k, "")
			case v.expiresSoon(now):
			case v.plain && w.plain:
				d.note(k, OtherValue)
			default:
				doubtful = append(doubtful, mismatch{name, v.hasFieldExpiry() || w.hasFieldExpiry(), v.expires, OtherValue, differ})
			}
		}
	}
	resolved, err := l.resolve(ctx, other, contents, doubtful)
	d.Add(resolved)
	return d, err
}

// resolve compares the keys whose payloads differ by what commands return for them.
func (b batch) resolve(ctx context.Context, other *shard, contents contentReader, keys []mismatch) (d Diff, err error) {
	ours, err := contents(ctx, b.db, keys)
	if err != nil {
		return d, err
	}
	theirs, err := other.contents(ctx, b.db, keys)
	if err != nil {
		return d, err
	}
	now := time.Now() // after both reads: whatever expired between them is left out on both sides
	for i, m := range keys {
		if how, exists := m.compare(ours[i].withoutExpiring(now), theirs[i].withoutExpiring(now), now); exists {
			d.note(Key{b.db, m.name}, how)
		}
	}
	return d, nil
}

// compare returns how two values of the key differ, and false if the key has expired or is about to.
func (m mismatch) compare(v, w content, now time.Time) (how string, exists bool) {
	switch {
	case v.kind == noKey && w.kind == noKey, value{expires: m.expires}.expiresSoon(now):
		return "", false
	case !v.equal(w), v.parts == nil && m.differs:
		return m.how, true
	case v.parts == nil:
		return NotCompared, true
	}
	return "", true
}
