package keycopy

import (
	"context"
	"slices"
	"sync"
)

// EachKey calls visit for every key of the side, one call at a time. A key can be visited more than once.
func (s *Side) EachKey(ctx context.Context, visit func(Key) error) error {
	var mu sync.Mutex
	return s.walkAll(ctx, func(b batch) error {
		mu.Lock()
		defer mu.Unlock()
		for _, name := range b.names {
			if err := visit(Key{b.db, name}); err != nil {
				return err
			}
		}
		return nil
	})
}

// Subset selects the keys of a whole data set that one part of it is responsible for, when slots do not define that.
// It is called concurrently. A nil Subset selects all keys.
type Subset func(Key) bool

// Within is like the function Within, for the selected keys of whole.
func (in Subset) Within(ctx context.Context, whole, part *Side) (Diff, error) {
	if in == nil {
		return Within(ctx, whole, part)
	}
	d, err := gather(ctx, whole, part, in.restrict(batch.compare))
	d.Other, d.Uncompared = d.Other+d.Uncompared, 0
	return d, err
}

// Compare is like the function Compare, but only the selected keys of whole can count as extra.
func (in Subset) Compare(ctx context.Context, part, whole *Side) (Diff, error) {
	if in == nil {
		return Compare(ctx, part, whole)
	}
	d, err := gather(ctx, part, whole, batch.compare)
	if err != nil {
		return d, err
	}
	extra, err := gather(ctx, whole, part, in.restrict(batch.extra))
	d.Add(extra)
	return d, err
}

type comparison = func(batch, context.Context, *shard) (Diff, error)

func (in Subset) restrict(compare comparison) comparison {
	return func(b batch, ctx context.Context, other *shard) (Diff, error) {
		b.names = slices.DeleteFunc(b.names, func(name string) bool { return !in(Key{b.db, name}) })
		return compare(b, ctx, other)
	}
}
