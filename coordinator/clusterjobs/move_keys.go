package clusterjobs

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

const (
	// roundKeys is how many keys move before the target's replicas must have them.
	roundKeys = 1000
	// yieldKeys is the size from which a transfer blocks the source for long enough to justify an extra round trip.
	yieldKeys = 16
)

// batch opens slots of the source, moves their keys and hands them over.
func (p *pair) batch(ctx context.Context, slots fleet.Slots) error {
	err := runSteps(
		func() error { return p.throttle(ctx) },
		func() error { return p.checkSizes(ctx, slots) },
		func() error { return p.raiseEpoch(ctx) },
		func() error { return p.awaitReplicaViews(ctx) },
	)
	if err != nil && !p.Halfway {
		return err
	}
	if err == nil {
		err = runSteps(
			func() error { return p.markSlots(ctx, LabelSlotImport, p.target.ImportSlots, slots, p.From) },
			func() error { return p.markSlots(ctx, LabelSlotExport, p.source.ExportSlots, slots, p.To) },
			func() error { return p.drain(ctx, slots, true) },
		)
	}
	if err != nil {
		return p.closeAfterFailure(ctx, slots, err)
	}
	return p.handOver(ctx, slots)
}

// drain migrates the source's keys in open slots. It terminates because new keys are created on the
// target.
func (p *pair) drain(ctx context.Context, slots fleet.Slots, replace bool) error {
	round := min(roundKeys, slotmove.Batch(p.request.KeysPerSecond).Keys)
	for unconfirmed := int64(0); ; {
		found, err := p.keysIn(ctx, p.From, slots, round)
		if err != nil || len(found) == 0 {
			return err
		}
		if err := p.checkNewKeys(ctx, slots, found); err != nil {
			return err
		}
		for _, keys := range found {
			// If the largest key fails before any other has moved, its slot can be closed again.
			slices.SortStableFunc(keys, func(a, b string) int { return cmp.Compare(p.size(b), p.size(a)) })
			for len(keys) > 0 {
				if unconfirmed >= round {
					if err := runSteps(func() error { return p.awaitReplicas(ctx, p.To) }, func() error { return p.throttle(ctx) }); err != nil {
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

// send migrates a prefix of keys with one MIGRATE and returns its length. Pipelined commands would
// each wait for a dead target, blocking the source long enough to trigger a failover.
func (p *pair) send(ctx context.Context, keys []string, replace bool) (int, error) {
	if !replace {
		keys = keys[:1] // BUSYKEY does not name the key
	}
	n, bytes := slotmove.Send(keys, p.size)
	t := redis.Transfer{To: p.target.Addr(), Replace: replace, Silence: max(time.Second, p.Layout.Cluster.NodeTimeout.Std()*3/4)}
	t.User, t.Password = p.Network.Admin.Login(p.Password.Reveal())
	err := p.runEffect(ctx, LabelSlotKeys, callTimeout+3*t.Silence, func(ctx context.Context) error {
		began := time.Now()
		err := p.source.SendKeys(ctx, t, keys[:n])
		if took := time.Since(began); took >= t.Silence {
			p.stalled = fmt.Sprintf("sending key %.100q in slot %d from %s to %s took %s", keys[0], fleet.SlotOf(keys[0]), p.name(p.From), p.name(p.To), took.Round(time.Second/10))
		}
		return err
	})
	switch {
	case err == nil:
		p.countMoved(int64(n), bytes)
		return n, p.yield(ctx, n)
	case strings.Contains(err.Error(), "BUSYKEY") && !replace:
		return n, p.runEffect(ctx, LabelSlotDrop, callTimeout, func(ctx context.Context) error { return p.source.DropKey(ctx, keys[0]) })
	case strings.Contains(err.Error(), "IOERR"):
		return 0, cmp.Or(p.tooLarge(ctx, keys[:n]), err)
	}
	return 0, p.capacity.Refused(keys, err)
}

// yield lets the source answer the clients that waited while it sent n keys. Redis runs the commands of all ready
// connections before it writes any reply, so a MIGRATE that followed immediately would make them wait a second time.
func (p *pair) yield(ctx context.Context, n int) error {
	if n < yieldKeys {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return p.source.Ping(ctx)
}

// handOver assigns drained slots to the target. The target is updated first, so that they always
// have an owner.
func (p *pair) handOver(ctx context.Context, slots fleet.Slots) error {
	if len(slots) == 0 {
		return nil
	}
	changeOwner := func() error {
		if err := p.markSlots(ctx, LabelSlotTake, p.take, slots, p.To); err != nil {
			return err
		}
		p.transferred = p.transferred.With(slots)
		p.awaitGossip(ctx, p.From, p.To, slots) // if it does not, the command has to tell it
		return p.markSlots(ctx, LabelSlotGive, p.source.AssignSlots, slots, p.To)
	}
	return runSteps(
		func() error { return p.awaitReplicas(ctx, p.To) },
		func() error { return p.awaitReplicas(ctx, p.From) },
		func() error { return p.raiseEpoch(ctx) },
		func() error {
			if len(p.subscribedSlots(ctx).Common(slots)) == 0 {
				return changeOwner()
			}
			return p.withSlotsHeld(ctx, p.views, slots, p.To, changeOwner)
		},
	)
}

// closeAfterFailure closes as many slots as possible after slotmove.ErrCannot. After other errors, the next
// job resumes the batch.
func (p *pair) closeAfterFailure(ctx context.Context, slots fleet.Slots, cause error) error {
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
	err := runSteps(
		func() error { return p.markSlots(ctx, LabelSlotImport, p.target.ImportSlots, slots, p.From) },
		func() error { return p.markSlots(ctx, LabelSlotExport, p.source.ExportSlots, slots, p.To) },
		func() error { return p.drop(ctx, p.To, p.unconfirmed) }, // it would reappear once the source's copy is deleted
		sort,
		func() error { return p.closeSlots(ctx, p.To, back) }, // stops clients from creating keys on the target
		func() error {
			late, err := p.withKeys(ctx, p.To, p.From, back)
			back, split = back.Without(late), split.With(late)
			return err
		},
		func() error { return p.markSlots(ctx, LabelSlotImport, p.target.ImportSlots, split, p.From) },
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

// finishTaken completes slots that both masters claim. The source deletes its keys in them once it
// learns of the target's claim.
func (p *pair) finishTaken(ctx context.Context, slots fleet.Slots) error {
	return runSteps(
		func() error { return p.markSlots(ctx, LabelSlotExport, p.source.ExportSlots, slots, p.To) },
		func() error { return p.drain(ctx, slots, true) },
		func() error { return p.handOver(ctx, slots) },
	)
}

// adopt assigns unowned slots to the target. It imports them first, because only then is the change
// broadcast immediately.
func (p *pair) adopt(ctx context.Context, slots fleet.Slots) error {
	if len(slots) == 0 {
		return nil
	}
	return runSteps(
		func() error { return p.raiseEpoch(ctx) },
		func() error { return p.markSlots(ctx, LabelSlotImport, p.target.ImportSlots, slots, p.From) },
		func() error { return p.markSlots(ctx, LabelSlotTake, p.take, slots, p.To) },
	)
}

// gather updates the source about slots that the target owns, and migrates keys stranded on the
// source. A master can send keys of a slot it does not own only while importing that slot.
func (p *pair) gather(ctx context.Context, slots, open fleet.Slots) error {
	astray, err := p.withKeys(ctx, p.From, p.To, slots)
	if err != nil {
		return err
	}
	return runSteps(
		func() error { return p.markSlots(ctx, LabelSlotGive, p.source.AssignSlots, slots, p.To) },
		func() error { return p.markSlots(ctx, LabelSlotImport, p.source.ImportSlots, astray, p.To) },
		func() error { return p.drain(ctx, astray, false) },
		func() error { return p.closeSlots(ctx, p.From, slots.Common(open).With(astray)) },
	)
}
