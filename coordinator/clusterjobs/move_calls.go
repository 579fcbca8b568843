package clusterjobs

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

// runEffect runs f as an effect with a timeout. It checks ctx first, so that a deposed leader starts
// nothing.
func (m *migration) runEffect(ctx context.Context, l effect.Label, within time.Duration, f func(context.Context) error) error {
	return m.Effects.Do(ctx, l, func(ctx context.Context) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, within)
		defer cancel()
		return f(ctx)
	})
}

// markSlots runs f as an effect unless slots is empty.
func (m *migration) markSlots(ctx context.Context, l effect.Label, f func(context.Context, fleet.Slots, string) error, slots fleet.Slots, id string) error {
	if len(slots) == 0 {
		return nil
	}
	return m.runEffect(ctx, l, callTimeout, func(ctx context.Context) error { return f(ctx, slots, id) })
}

func (m *migration) closeSlots(ctx context.Context, id string, slots fleet.Slots) error {
	return m.markSlots(ctx, LabelSlotClose, func(ctx context.Context, slots fleet.Slots, id string) error {
		return m.movers[id].CloseSlots(ctx, slots)
	}, slots, id)
}

// withTimeout runs a read-only query with a timeout.
func withTimeout[T any](ctx context.Context, f func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return f(ctx)
}

func (m *migration) view(ctx context.Context, id string) (nodesconf.View, error) {
	return withTimeout(ctx, func(ctx context.Context) (nodesconf.View, error) {
		v, _, err := m.movers[id].Cluster(ctx)
		return v, err
	})
}

func (m *migration) keyCounts(ctx context.Context, id string, slots fleet.Slots) (map[int]int64, error) {
	return withTimeout(ctx, func(ctx context.Context) (map[int]int64, error) { return m.movers[id].KeyCounts(ctx, slots) })
}

func (m *migration) keysIn(ctx context.Context, id string, slots fleet.Slots, most int64) ([][]string, error) {
	return withTimeout(ctx, func(ctx context.Context) ([][]string, error) { return m.movers[id].KeysIn(ctx, slots, most) })
}

// withKeys returns the subset of slots in which a master that does not own them has keys. It may
// close the other slots on that master.
func (m *migration) withKeys(ctx context.Context, id, other string, slots fleet.Slots) (fleet.Slots, error) {
	counts, err := m.keyCounts(ctx, id, slots)
	maps.DeleteFunc(counts, func(_ int, n int64) bool { return n == 0 })
	found := fleet.SlotsOf(slices.Collect(maps.Keys(counts))...)
	if err != nil || m.importMode(id) != redis.ByTarget {
		return found, err
	}
	err = m.markSlots(ctx, LabelSlotClose, func(ctx context.Context, slots fleet.Slots, other string) error {
		hidden, err := m.movers[id].HiddenKeys(ctx, slots, other)
		found = found.With(hidden)
		return err
	}, slots.Without(found), other)
	return found, err
}

// await polls holds with backoff. On timeout, it returns an error with the text otherwise.
func await(ctx context.Context, within time.Duration, otherwise string, holds func(context.Context) (bool, error)) error {
	for began := time.Now(); ; {
		if ok, err := withTimeout(ctx, holds); ok || err != nil {
			return err
		}
		if time.Since(began) > within {
			return errors.New(otherwise)
		}
		if err := sleep(ctx, min(time.Since(began)/4, 50*time.Millisecond)); err != nil {
			return err
		}
	}
}

func sleep(ctx context.Context, d time.Duration) error {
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

// runSteps runs steps until one fails.
func runSteps(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}
