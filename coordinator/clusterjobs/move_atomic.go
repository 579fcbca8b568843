package clusterjobs

import (
	"context"
	"errors"
	"time"

	"github.com/redfleet/redfleet/coordinator/slotmove"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

const (
	// orphanTaskGrace is the grace period for an interrupted job's task. Cancelling just before the
	// handover can lose writes.
	orphanTaskGrace = 3 * time.Second
	// A task's timeout is taskTimeout plus one second per taskBytes.
	taskTimeout = 5 * time.Second
	taskBytes   = 10 << 20
)

// migrateAtomically moves some of the slots by atomic slot migration, if possible. It determines success from
// slot ownership afterwards.
func (p *pair) migrateAtomically(ctx context.Context, slots fleet.Slots, counts map[int]int64) (moved fleet.Slots, tried bool, err error) {
	chunk, possible := p.atomicLimit()
	if !possible {
		return nil, false, nil
	}
	// The engine picks the moment of its handover, so the proxies could not hold publishers for it.
	if slots = slots.Without(p.subscribedSlots(ctx)); len(slots) == 0 {
		return nil, false, nil
	}
	slots, keys := chunk.Of(slots, counts)
	there, err := p.withKeys(ctx, p.To, p.From, slots)
	if err != nil || len(there) > 0 || !p.capacity.Holds(2*keys*p.average) {
		return nil, false, err // atomic migration deletes existing keys and ignores maxmemory
	}
	asked := p.source
	if p.importMode(p.From) == redis.ByTarget {
		asked = p.target
	}
	var refused error
	err = p.runEffect(ctx, LabelSlotAtomic, callTimeout, func(ctx context.Context) error {
		if refused = asked.BeginSlotTask(ctx, p.importMode(p.From), slots, p.To); errors.Is(refused, redis.ErrUnreachable) {
			return refused
		}
		return nil
	})
	if err == nil {
		_, err = p.finishTasks(ctx, taskTimeout+time.Duration(keys*p.average/taskBytes)*time.Second, p.To, p.From)
	}
	if err != nil {
		return nil, true, err
	}
	to, err := p.view(ctx, p.To)
	if err != nil {
		return nil, true, err
	}
	if len(slots.Without(to.Self().Slots)) > 0 {
		p.failures++
		p.until = time.Now().Add(moveDuration) // leave time for the fallback
		return nil, true, nil
	}
	p.countMoved(keys, keys*p.average)
	p.transferred = p.transferred.With(slots)
	return slots, true, p.awaitReplicaViews(ctx)
}

// atomicLimit returns the size limit of an atomic migration, or false if slots must move key by key.
func (p *pair) atomicLimit() (slotmove.Portion, bool) {
	chunk, wanted := slotmove.Chunk(p.request, p.failures)
	return chunk, wanted && !p.Halfway && p.importMode(p.From) != redis.NoAtomicMigration && p.importMode(p.From) == p.importMode(p.To)
}

func (m *migration) importMode(id string) redis.AtomicMigration { return m.ways[id] }

// finishTasks waits for the masters' atomic migrations, and cancels them after the timeout.
func (m *migration) finishTasks(ctx context.Context, within time.Duration, ids ...string) (waited bool, err error) {
	began := time.Now()
	err = await(ctx, within+callTimeout, "an atomic slot migration is still running after it was cancelled", func(ctx context.Context) (bool, error) {
		quiet := true
		for _, id := range ids {
			tasks, err := m.movers[id].SlotTasks(ctx)
			if err == nil && tasks.Busy && time.Since(began) > within {
				err = m.runEffect(ctx, LabelSlotCancel, callTimeout, m.movers[id].CancelSlotTasks)
			}
			if err != nil {
				return false, err
			}
			m.ways[id], quiet = tasks.Way, quiet && !tasks.Busy
		}
		waited = waited || !quiet
		return quiet, nil
	})
	return waited, err
}
