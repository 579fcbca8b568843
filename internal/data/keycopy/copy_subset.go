package keycopy

import (
	"context"
	"errors"
	"slices"
	"sync"
)

// EachKey calls visit for every key of the side, one call at a time. A key can be visited more than once.
func (s *Side) EachKey(ctx context.Context, visit func(Key) error) error {
	var mu sync.Mutex
	take := func(b batch) error {
		mu.Lock()
		defer mu.Unlock()
		for _, name := range b.names {
			if err := visit(Key{b.db, name}); err != nil {
				return err
			}
		}
		return nil
	}
	if err := s.walkSnapshot(ctx, nil, func(l loaded, _ int64) error { return take(l.batch) }); err != nil {
		return err
	}
	return s.walkAll(ctx, take)
}

// Subset selects the keys of a whole data set that one part of it is responsible for, when slots do not define that.
// It is called concurrently. A nil Subset selects all keys.
type Subset func(Key) bool

// Within looks up the selected keys of whole in part, to find what replacing whole with part could lose. A key that
// cannot be compared therefore counts as different. Slots that part does not cover are skipped.
func (in Subset) Within(ctx context.Context, whole, part *Side) (Diff, error) {
	var t tally
	changed := func(ctx context.Context, l loaded, sh *shard) error {
		// The values of whole can be of any size, so they decide how many are read at once.
		return batch{sh, l.db, l.names}.eachPart(ctx, func(b batch, sizes []int64) error {
			some := loaded{batch: batch{from: l.from, db: l.db}}
			for i, name := range b.names {
				if sizes[i] > 0 { // whole cannot lose a key that it lacks
					some.add(name, l.values[i])
				}
			}
			l.values = l.values[len(b.names):]
			d, err := some.compareWith(ctx, sh, part.snapshot.contents(some))
			d.Missing, d.Keys = 0, slices.DeleteFunc(d.Keys, func(difference Difference) bool { return difference.How == Missing })
			t.add(d)
			return err
		})
	}
	err := part.compareSnapshot(ctx, whole, changed)
	if err == nil && !whole.hasOnly(ctx, t.all.Equal+t.all.Other+t.all.Uncompared) {
		err = part.withoutSnapshot(ctx, in, func(rest Subset) error { return t.gather(ctx, whole, part, rest, batch.compare) })
	}
	d := t.result()
	d.Other, d.Uncompared = d.Other+d.Uncompared, 0
	return d, err
}

// hasOnly reports whether the side has exactly this number of keys, and has not been written to since Open.
func (s *Side) hasOnly(ctx context.Context, keys int64) bool {
	for _, sh := range s.shards {
		if !sh.unwritten(ctx) {
			return false
		}
		keys -= sh.began.count().Keys
	}
	return keys == 0
}

// Compare is like the function Compare, but only the selected keys of whole can count as extra. progress may be nil and
// is never called concurrently.
func (in Subset) Compare(ctx context.Context, part, whole *Side, progress func(keys int64)) (Diff, error) {
	t := tally{progress: progress}
	before := sameCount(ctx, part, whole)
	if err := t.gather(ctx, part, whole, nil, batch.compare); err != nil {
		return t.result(), err
	}
	err := part.compareSnapshot(ctx, whole, func(ctx context.Context, l loaded, sh *shard) error {
		d, err := l.compareWith(ctx, sh, part.snapshot.contents(l))
		t.add(d)
		return err
	})
	// If the keys found equal are all that whole had throughout, none can be extra.
	if err != nil || t.all.Equal == before && sameCount(ctx, part, whole) == before {
		return t.result(), err
	}
	t.progress = nil
	err = part.withoutSnapshot(ctx, in, func(rest Subset) error { return t.gather(ctx, whole, part, rest, batch.extra) })
	return t.result(), err
}

// sameCount returns the number of keys in source if target has as many besides its mark, and otherwise -1.
func sameCount(ctx context.Context, source, target *Side) int64 {
	here, errHere := source.Count(ctx)
	there, errThere := target.Count(ctx)
	mark, err := target.Marked(ctx)
	if mark != "" {
		there.Keys--
	}
	if errors.Join(errHere, errThere, err) != nil || here.Keys != there.Keys {
		return -1
	}
	return here.Keys
}
