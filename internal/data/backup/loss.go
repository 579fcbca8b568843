package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/data/storage"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// lossRetention is how long after a loss the backup from before it is kept.
	lossRetention = 30 * 24 * time.Hour
	// largestLosses is how many losses count by their size. The latest one counts too.
	largestLosses = 3
)

// KeyLoss describes how a group, or one shard of it, lost more than half of its keys after a backup.
type KeyLoss struct {
	// At is the time of the first backup that shows the loss.
	At time.Time `json:"at"`
	// Before and After are the key counts of the two backups. Slots is set if they are those of one shard.
	Before int64       `json:"keys_before"`
	After  int64       `json:"keys_after"`
	Slots  fleet.Slots `json:"slots,omitempty"`
	// KeptUntil is when the default retention stops keeping the earlier backup.
	KeptUntil time.Time `json:"kept_until"`
}

func (l KeyLoss) String() string {
	of := "the group"
	if len(l.Slots) > 0 {
		of = "the shard with slots " + l.Slots.Brief()
	}
	return fmt.Sprintf("the key count of %s fell from %d to %d", of, l.Before, l.After)
}

// findLoss returns the loss that begins right after the first of the backups, or nil. A backup can run in the middle
// of a deletion, so a loss continues for as long as each backup has a tenth fewer keys than the one before.
func findLoss(backups []*Manifest) *KeyLoss {
	first := backups[0]
	decline := func(count func(*Manifest) (int64, bool)) *KeyLoss {
		before, _ := count(first)
		previous := before
		for _, m := range backups[1:] {
			keys, comparable := count(m)
			if !comparable || 10*keys >= 9*previous {
				break
			}
			if 2*keys < before {
				return &KeyLoss{At: m.At, Before: before, After: keys, KeptUntil: m.At.Add(lossRetention)}
			}
			previous = keys
		}
		return nil
	}
	if l := decline(func(m *Manifest) (int64, bool) { return m.Keys(), true }); l != nil {
		return l
	}
	for _, shard := range first.Shards { // FLUSHALL empties only the master that receives it
		l := decline(func(m *Manifest) (int64, bool) {
			i := slices.IndexFunc(m.Shards, func(s Shard) bool { return slices.Equal(s.Slots, shard.Slots) })
			if i < 0 {
				return 0, false
			}
			return m.Shards[i].Keys, true
		})
		if l != nil {
			l.Slots = shard.Slots
			return l
		}
	}
	return nil
}

// markLosses sets Entry.Loss on the backups, given oldest first, that are kept because of a loss. A queue loses most of
// its keys whenever it drains, so only the largest losses and the latest one count.
func markLosses(backups []Entry, now time.Time) {
	var usable []*Entry
	var manifests []*Manifest
	for i, e := range backups {
		if e.Restorable() && !e.Foreign {
			usable, manifests = append(usable, &backups[i]), append(manifests, e.Manifest)
		}
	}
	var marked []*Entry
	for i, e := range usable {
		if l := cmp.Or(e.storedLoss, findLoss(manifests[i:])); l != nil && now.Before(l.KeptUntil) {
			e.Loss, marked = l, append(marked, e)
		}
	}
	if len(marked) <= largestLosses {
		return
	}
	latest := marked[len(marked)-1]
	slices.SortStableFunc(marked, func(a, b *Entry) int { return cmp.Compare(b.Loss.Before, a.Loss.Before) })
	for _, e := range marked[largestLosses:] {
		if e != latest {
			e.Loss = nil
		}
	}
}

// precedesLoss reports whether the backup is kept because of a loss, or may be: a read error must not delete it.
func (e Entry) precedesLoss(now time.Time) bool {
	unknown := e.has(lossFile) && (e.Unreadable || e.lossUnreadable)
	return e.Loss != nil || unknown && now.Sub(e.files[lossFile].Written) < lossRetention
}

// readLoss reads the loss that is stored with a backup. A damaged one counts as missing.
func (r *Repo) readLoss(ctx context.Context, e *Entry) error {
	if !e.has(lossFile) {
		return nil
	}
	var l KeyLoss
	switch err := r.getSigned(ctx, r.name(backupsDir, e.ID, lossFile), &l); {
	case err == nil:
		e.storedLoss = &l
	case !unreadable(err):
		return err
	default:
		e.lossUnreadable = errors.Is(err, storage.ErrUnreadable)
	}
	return nil
}

// storeLosses stores each loss with its backup, which must outlive the backups that show the loss.
func (r *Repo) storeLosses(ctx context.Context, backups []Entry) error {
	for _, e := range backups {
		err := r.Effects.Do(ctx, LabelLoss, func(ctx context.Context) error {
			return r.putSigned(ctx, r.name(backupsDir, e.ID, lossFile), e.Loss)
		})
		if err != nil {
			return fmt.Errorf("nothing was deleted, because backup %s cannot be marked as one to keep: %w", e.ID, err)
		}
	}
	return nil
}
