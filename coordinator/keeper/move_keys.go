package keeper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/slotmove"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// roundKeys is how many keys move before the target's replicas must have them.
const roundKeys = 1000

// batch opens slots of the source, moves their keys and hands them over.
func (p *pair) batch(ctx context.Context, slots fleet.Slots) error {
	err := inTurn(
		func() error { return p.throttle(ctx) },
		func() error { return p.weigh(ctx, slots) },
		func() error { return p.outrank(ctx) },
		func() error { return p.replicasKnow(ctx) },
	)
	if err != nil && !p.Halfway {
		return err
	}
	if err == nil {
		err = inTurn(
			func() error { return p.mark(ctx, LabelSlotImport, p.target.ImportSlots, slots, p.From) },
			func() error { return p.mark(ctx, LabelSlotExport, p.source.ExportSlots, slots, p.To) },
			func() error { return p.drain(ctx, slots, true) },
		)
	}
	if err != nil {
		return p.retreat(ctx, slots, err)
	}
	return p.handOver(ctx, slots)
}

// drain moves the source's keys of open slots. It ends, since new keys are made on the target.
func (p *pair) drain(ctx context.Context, slots fleet.Slots, replace bool) error {
	round := min(roundKeys, slotmove.Batch(p.request.KeysPerSecond).Keys)
	for unconfirmed := int64(0); ; {
		found, err := p.keysIn(ctx, p.From, slots, round)
		if err != nil || len(found) == 0 {
			return err
		}
		if err := p.weighNew(ctx, slots, found); err != nil {
			return err
		}
		for _, keys := range found {
			// If the largest key fails before any other has moved, its slot can be closed again.
			slices.SortStableFunc(keys, func(a, b string) int { return cmp.Compare(p.size(b), p.size(a)) })
			for len(keys) > 0 {
				if unconfirmed >= round {
					if err := inTurn(func() error { return p.copied(ctx, p.To) }, func() error { return p.throttle(ctx) }); err != nil {
						return err
					}
					unconfirmed = 0
				}
				n, err := p.send(ctx, keys, replace)
				if err != nil {
					return err
				}
				keys, unconfirmed = keys[n:], unconfirmed+int64(n)
			}
		}
	}
}

// send moves the first keys of a slot, in one command. Several in a pipeline would each wait for a target that is gone, and
// the source would be silent for so long that it is failed over.
func (p *pair) send(ctx context.Context, keys []string, replace bool) (int, error) {
	if !replace {
		keys = keys[:1] // the reply does not say which of several was there
	}
	n, bytes := slotmove.Send(keys, p.size)
	t := redis.Transfer{To: p.target.Addr(), Password: p.Password.Reveal(), Replace: replace, Silence: max(time.Second, p.Layout.Cluster.NodeTimeout.Std()*3/4)}
	err := p.act(ctx, LabelSlotKeys, answerWithin+3*t.Silence, func(ctx context.Context) error {
		began := time.Now()
		err := p.source.SendKeys(ctx, t, keys[:n])
		if took := time.Since(began); took >= t.Silence {
			p.stalled = fmt.Sprintf("sending key %.100q in slot %d from %s to %s took %s", keys[0], fleet.SlotOf(keys[0]), p.name(p.From), p.name(p.To), took.Round(time.Second/10))
		}
		return err
	})
	switch {
	case err == nil:
		p.moved(int64(n), bytes)
		return n, nil
	case strings.Contains(err.Error(), "BUSYKEY") && !replace:
		return n, p.act(ctx, LabelSlotDrop, answerWithin, func(ctx context.Context) error { return p.source.DropKey(ctx, keys[0]) })
	case strings.Contains(err.Error(), "IOERR"):
		return 0, cmp.Or(p.tooLarge(ctx, keys[:n]), err)
	}
	return 0, p.room.Refused(keys, err)
}

// handOver closes open slots of which the source has no keys: the target first, so that they always have an owner.
func (p *pair) handOver(ctx context.Context, slots fleet.Slots) error {
	if len(slots) == 0 {
		return nil
	}
	changeOwner := func() error {
		if err := p.mark(ctx, LabelSlotTake, p.take, slots, p.To); err != nil {
			return err
		}
		p.handed = p.handed.With(slots)
		return p.mark(ctx, LabelSlotGive, p.source.AssignSlots, slots, p.To)
	}
	return inTurn(
		func() error { return p.copied(ctx, p.To) },
		func() error { return p.copied(ctx, p.From) },
		func() error { return p.outrank(ctx) },
		func() error {
			if len(p.subscribedSlots(ctx).Common(slots)) == 0 {
				return changeOwner()
			}
			return p.withSlotsHeld(ctx, p.views, slots, p.To, changeOwner)
		},
	)
}

// retreat closes what it can of a batch whose keys cannot all be moved. After another failure the next job goes on with it.
func (p *pair) retreat(ctx context.Context, slots fleet.Slots, cause error) error {
	if !errors.Is(cause, slotmove.ErrCannot) {
		return cause
	}
	var on, back, split fleet.Slots
	sort := func() error {
		source, err := p.keyCounts(ctx, p.From, slots)
		if err != nil {
			return err
		}
		target, err := p.keyCounts(ctx, p.To, slots)
		on, back, split = slotmove.Sort(slots, source, target)
		return err
	}
	err := inTurn(
		func() error { return p.mark(ctx, LabelSlotImport, p.target.ImportSlots, slots, p.From) },
		func() error { return p.mark(ctx, LabelSlotExport, p.source.ExportSlots, slots, p.To) },
		func() error { return p.drop(ctx, p.To, p.unconfirmed) }, // it would reappear once the source's copy is deleted
		sort,
		func() error { return p.closeSlots(ctx, p.To, back) }, // from here on no client makes a key of them there
		func() error {
			late, err := p.withKeys(ctx, p.To, p.From, back)
			back, split = back.Without(late), split.With(late)
			return err
		},
		func() error { return p.mark(ctx, LabelSlotImport, p.target.ImportSlots, split, p.From) },
		func() error { return p.closeSlots(ctx, p.From, back) },
		func() error { return p.handOver(ctx, on) },
	)
	switch {
	case err != nil && errors.Is(cause, slotmove.ErrTimeout): // a retry would send the key again
		return fmt.Errorf("%w; slots %s may still be open: %w", cause, slots.Brief(), err)
	case err != nil:
		return fmt.Errorf("closing slots %s, whose keys do not all fit: %w", slots.Brief(), err)
	case len(split) > 0:
		return fmt.Errorf("%w; until then slots %s stay open, and clients reach their keys on both masters", cause, split.Brief())
	}
	return cause
}

// finishTaken is for slots that both claim. The source deletes what it has of them when it hears of the target's claim.
func (p *pair) finishTaken(ctx context.Context, slots fleet.Slots) error {
	return inTurn(
		func() error { return p.mark(ctx, LabelSlotExport, p.source.ExportSlots, slots, p.To) },
		func() error { return p.drain(ctx, slots, true) },
		func() error { return p.handOver(ctx, slots) },
	)
}

// adopt gives the target slots that nobody claims. It tells the others at once only of slots that it imported.
func (p *pair) adopt(ctx context.Context, slots fleet.Slots) error {
	if len(slots) == 0 {
		return nil
	}
	return inTurn(
		func() error { return p.outrank(ctx) },
		func() error { return p.mark(ctx, LabelSlotImport, p.target.ImportSlots, slots, p.From) },
		func() error { return p.mark(ctx, LabelSlotTake, p.take, slots, p.To) },
	)
}

// gather tells the source that slots are the target's, and moves keys that it has of them, which no client reaches. It can send
// keys of a slot that it does not own only while it imports that.
func (p *pair) gather(ctx context.Context, slots, open fleet.Slots) error {
	astray, err := p.withKeys(ctx, p.From, p.To, slots)
	if err != nil {
		return err
	}
	return inTurn(
		func() error { return p.mark(ctx, LabelSlotGive, p.source.AssignSlots, slots, p.To) },
		func() error { return p.mark(ctx, LabelSlotImport, p.source.ImportSlots, astray, p.To) },
		func() error { return p.drain(ctx, astray, false) },
		func() error { return p.closeSlots(ctx, p.From, slots.Common(open).With(astray)) },
	)
}
