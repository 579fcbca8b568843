package keeper

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// act runs f as an effect with a timeout. It checks ctx first, so that a deposed leader starts
// nothing.
func (m *moving) act(ctx context.Context, l effect.Label, within time.Duration, f func(context.Context) error) error {
	return m.Effects.Do(ctx, l, func(ctx context.Context) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, within)
		defer cancel()
		return f(ctx)
	})
}

// mark runs f as an effect unless slots is empty.
func (m *moving) mark(ctx context.Context, l effect.Label, f func(context.Context, fleet.Slots, string) error, slots fleet.Slots, id string) error {
	if len(slots) == 0 {
		return nil
	}
	return m.act(ctx, l, answerWithin, func(ctx context.Context) error { return f(ctx, slots, id) })
}

func (m *moving) closeSlots(ctx context.Context, id string, slots fleet.Slots) error {
	return m.mark(ctx, LabelSlotClose, func(ctx context.Context, slots fleet.Slots, id string) error {
		return m.movers[id].CloseSlots(ctx, slots)
	}, slots, id)
}

// bounded runs a read-only query with a timeout.
func bounded[T any](ctx context.Context, f func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	return f(ctx)
}

func (m *moving) view(ctx context.Context, id string) (nodesconf.View, error) {
	return bounded(ctx, func(ctx context.Context) (nodesconf.View, error) {
		v, _, err := m.movers[id].Cluster(ctx)
		return v, err
	})
}

func (m *moving) keyCounts(ctx context.Context, id string, slots fleet.Slots) (map[int]int64, error) {
	return bounded(ctx, func(ctx context.Context) (map[int]int64, error) { return m.movers[id].KeyCounts(ctx, slots) })
}

func (m *moving) keysIn(ctx context.Context, id string, slots fleet.Slots, most int64) ([][]string, error) {
	return bounded(ctx, func(ctx context.Context) ([][]string, error) { return m.movers[id].KeysIn(ctx, slots, most) })
}

// withKeys returns the subset of slots in which a master that does not own them has keys. It may
// close the other slots on that master.
func (m *moving) withKeys(ctx context.Context, id, other string, slots fleet.Slots) (fleet.Slots, error) {
	counts, err := m.keyCounts(ctx, id, slots)
	maps.DeleteFunc(counts, func(_ int, n int64) bool { return n == 0 })
	found := fleet.SlotsOf(slices.Collect(maps.Keys(counts))...)
	if err != nil || m.way(id) != redis.ByTarget {
		return found, err
	}
	err = m.mark(ctx, LabelSlotClose, func(ctx context.Context, slots fleet.Slots, other string) error {
		hidden, err := m.movers[id].HiddenKeys(ctx, slots, other)
		found = found.With(hidden)
		return err
	}, slots.Without(found), other)
	return found, err
}

// await polls holds with backoff. On timeout, it returns an error with the text otherwise.
func await(ctx context.Context, within time.Duration, otherwise string, holds func(context.Context) (bool, error)) error {
	for began := time.Now(); ; {
		if ok, err := bounded(ctx, holds); ok || err != nil {
			return err
		}
		if time.Since(began) > within {
			return errors.New(otherwise)
		}
		if err := rest(ctx, min(time.Since(began)/4, 50*time.Millisecond)); err != nil {
			return err
		}
	}
}

func rest(ctx context.Context, d time.Duration) error {
	if d > 0 {
		timer := time.NewTimer(d)
		defer timer.Stop()
		select {
		case <-ctx.Done():
		case <-timer.C:
		}
	}
	return ctx.Err()
}

// inTurn runs steps until one fails.
func inTurn(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}
