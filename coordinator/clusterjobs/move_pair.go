package clusterjobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/slotmove"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// pair is a migration between two masters.
type pair struct {
	*migration
	slotmove.Work
	source, target redis.Mover
	// linked lists the connected replicas by master.
	linked   map[string][]string
	capacity slotmove.Capacity
	// held is the source's used memory, and average its bytes per key.
	held, average int64
	// weighed holds the batch's slots. sizes holds its key sizes if a key might not fit.
	weighed fleet.Slots
	sizes   map[string]int64
	// evicted is the target's count of evicted keys at the last measurement, and nil before the first.
	evicted *int64
	// limited is set if the target has a maxmemory.
	limited bool
	// stalled describes a transfer that blocked the masters for most of node_timeout.
	stalled string
	// unconfirmed is a key that the source kept after a timeout, and that the target may have loaded nevertheless.
	unconfirmed []string
	// transferred are the slots that the target has taken.
	transferred fleet.Slots
	// owned are the source's slots when the work began.
	owned fleet.Slots

	// take completes an import on the target.
	take func(context.Context, fleet.Slots, string) error
	// lacksFunctions is set if only the source has function libraries.
	lacksFunctions bool
}

func (m *migration) pair(w slotmove.Work) *pair {
	return &pair{migration: m, Work: w, source: m.movers[w.From], target: m.movers[w.To], linked: map[string][]string{}}
}

// migratePair migrates w's slots. It completes interrupted work and otherwise stops at the job's
// deadline.
func (m *migration) migratePair(ctx context.Context, w slotmove.Work) error {
	p := m.pair(w)
	from, err := m.view(ctx, w.From)
	if err != nil {
		return err
	}
	to, err := m.view(ctx, w.To)
	if err != nil {
		return err
	}
	p.owned = from.Self().Slots
	parts, err := slotmove.Part(m.Layout, w.Slots, from, to)
	if err != nil {
		return err
	}
	err = runSteps(
		func() error { return p.findLinked(ctx, w.From) },
		func() error { return p.findLinked(ctx, w.To) },
		func() error { return p.measureTarget(ctx) },
		func() error { return p.copyFunctions(ctx) },
		func() error { return m.closeSlots(ctx, w.To, parts.Target.With(parts.Both).Common(to.Open())) },
		func() error { return p.introduceSource(ctx, parts.Unknown, parts.Unknown.Common(to.Open())) },
		func() error { return p.finishTaken(ctx, parts.Both) },
		func() error { return p.migrateBatches(ctx, parts.Source) },
		func() error { return p.adopt(ctx, parts.Nobody) },
		func() error { return p.gather(ctx, parts.Target.With(parts.Nobody), from.Open()) },
		func() error { return p.awaitReplicaViews(ctx) },
	)
	if err != nil && p.stalled != "" && !errors.Is(err, slotmove.ErrCannot) {
		return fmt.Errorf("%w: %s: %w", slotmove.ErrTimeout, p.stalled, err)
	}
	return err
}

// introduceSource makes the target learn that the source owns slots, which it has missed in a failover of the source.
//
// A node ignores claims on the slots that it imports, so the open ones are closed meanwhile, and the mark on the source
// keeps the move resumable.
func (p *pair) introduceSource(ctx context.Context, slots, open fleet.Slots) error {
	if len(slots) == 0 {
		return nil
	}
	ping := func(ctx context.Context) error { return p.source.Meet(ctx, p.target.Addr()) }
	return runSteps(
		func() error { return p.markSlots(ctx, LabelSlotExport, p.source.ExportSlots, open, p.To) },
		func() error { return p.closeSlots(ctx, p.To, open) },
		func() error { return p.runEffect(ctx, LabelSlotGive, callTimeout, ping) },
		func() error {
			if p.awaitGossip(ctx, p.To, p.From, slots) {
				return nil
			}
			return p.markSlots(ctx, LabelSlotGive, p.target.AssignSlots, slots, p.From) // it knows an owner with a higher epoch
		},
		func() error { return p.markSlots(ctx, LabelSlotImport, p.target.ImportSlots, open, p.From) },
	)
}

// awaitGossip waits briefly until instance id has learned over the cluster bus that owner has slots, and reports whether it has.
//
// If CLUSTER SETSLOT overtakes the owner's earlier packets, Redis 7.0.15 marks the slots as unclaimed. The mark remains
// when the instance later takes these slots, and one delayed packet then makes it delete their keys (hazard R9).
func (p *pair) awaitGossip(ctx context.Context, id, owner string, slots fleet.Slots) bool {
	return await(ctx, agreementTimeout, "", func(ctx context.Context) (bool, error) {
		v, err := p.view(ctx, id)
		return len(slots.Without(slotmove.Owned(v, owner))) == 0, err
	}) == nil
}

// findLinked records master's connected replicas. New migrations require all reachable replicas to
// be connected, since one could otherwise be promoted without the keys.
func (p *pair) findLinked(ctx context.Context, master string) error {
	for _, id := range slotmove.Followers(p.views, master) {
		role, err := withTimeout(ctx, p.movers[id].Role)
		if err == nil && role.LinkState == "connected" {
			p.linked[master] = append(p.linked[master], id)
		} else if !p.Halfway {
			return fmt.Errorf("slots cannot move until replica %s is in sync with %s", p.name(id), p.name(master))
		}
	}
	return nil
}

// copyFunctions copies the source's function libraries to a target that has none.
func (p *pair) copyFunctions(ctx context.Context) error {
	if !p.lacksFunctions || p.Halfway {
		return nil
	}
	return p.runEffect(ctx, LabelSlotFunctions, callTimeout, func(ctx context.Context) error { return p.target.CopyFunctions(ctx, p.source) })
}

// migrateBatches migrates, in batches, slots that only the source claims.
func (p *pair) migrateBatches(ctx context.Context, slots fleet.Slots) error {
	counts, err := p.keyCounts(ctx, p.From, slots)
	p.until = cmp.Or(p.until, time.Now().Add(moveDuration))
	for err == nil && len(slots) > 0 && (p.Halfway || time.Now().Before(p.until)) {
		var moved fleet.Slots
		var tried bool
		if moved, tried, err = p.migrateAtomically(ctx, slots, counts); !tried && err == nil {
			moved, _ = slotmove.Batch(p.request.KeysPerSecond).Of(slots, counts)
			err = p.batch(ctx, moved)
		}
		if slots = slots.Without(moved); err == nil && p.limited {
			err = p.measureTarget(ctx)
		}
	}
	return err
}

func (p *pair) size(key string) int64 {
	if size, known := p.sizes[key]; known {
		return size
	}
	return p.average
}

// countMoved accounts for migrated keys.
func (p *pair) countMoved(keys, bytes int64) {
	p.tally.Keys, p.tally.Bytes = p.tally.Keys+keys, p.tally.Bytes+bytes
	p.capacity.Free, p.held = p.capacity.Free-bytes, p.held-bytes
}

// awaitReplicas waits until master's replicas reach its current offset.
func (p *pair) awaitReplicas(ctx context.Context, master string) error {
	if len(p.linked[master]) == 0 {
		return nil
	}
	has, err := withTimeout(ctx, p.movers[master].Role)
	for _, id := range p.linked[master] {
		if err == nil {
			err = await(ctx, callTimeout, fmt.Sprintf("replica %s is not keeping up with %s", p.name(id), p.name(master)), func(ctx context.Context) (bool, error) {
				role, err := p.movers[id].Role(ctx)
				return role.Offset >= has.Offset, err
			})
		}
	}
	return err
}

// awaitReplicaViews waits until both masters' replicas know the new slot owner. A stale replica of the
// source would reclaim the slots if promoted, and the target would delete their keys.
func (p *pair) awaitReplicaViews(ctx context.Context) error {
	if len(p.transferred) == 0 {
		return nil
	}
	for _, id := range slices.Concat(p.linked[p.From], p.linked[p.To]) {
		err := await(ctx, callTimeout, fmt.Sprintf("replica %s has not learned that slots moved to %s", p.name(id), p.name(p.To)), func(ctx context.Context) (bool, error) {
			v, err := p.view(ctx, id)
			return len(p.transferred.Without(slotmove.Owned(v, p.To))) == 0, err
		})
		if err != nil {
			return err
		}
	}
	p.transferred = nil
	return nil
}

// raiseEpoch raises the target's config epoch above the source's. Otherwise a PING from the source
// would reclaim a slot, and the target would delete its keys. It retries because the target can
// only exceed epochs that it has seen.
func (p *pair) raiseEpoch(ctx context.Context) error {
	return await(ctx, callTimeout+p.Layout.Cluster.NodeTimeout.Std(), p.name(p.To)+" has not received the config epoch of "+p.name(p.From), func(ctx context.Context) (bool, error) {
		from, err := p.view(ctx, p.From)
		if err != nil {
			return false, err
		}
		to, err := p.view(ctx, p.To)
		if err != nil || to.Self().Epoch > from.Self().Epoch {
			return true, err
		}
		return false, p.runEffect(ctx, LabelSlotEpoch, callTimeout, p.target.RaiseEpoch)
	})
}
