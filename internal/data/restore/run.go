package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Effect labels.
const (
	LabelMark   effect.Label = "restore: mark the group as unfinished"
	LabelClear  effect.Label = "restore: remove the group's keys"
	LabelCopy   effect.Label = "restore: copy a shard's keys"
	LabelFinish effect.Label = "restore: take the mark away"
)

// Labels returns all effect labels.
func Labels() []effect.Label { return []effect.Label{LabelMark, LabelClear, LabelCopy, LabelFinish} }

var (
	// ErrNotNamed means data would be lost, so nothing was changed.
	ErrNotNamed = errors.New("the group has data that the restore would remove")
	// ErrInterrupted means the restore was interrupted after changing the group.
	ErrInterrupted = errors.New("the restore is incomplete, and the group has only part of the data")
)

// Result describes the group after a restore.
type Result struct {
	// Keys is the group's key count. Expired counts source keys that had expired or were about to.
	Keys    int64 `json:"keys"`
	Expired int64 `json:"expired"`
	// Compared is the comparison with the source. Differences are concurrent client writes.
	Compared keycopy.Diff `json:"compared"`
	// Matched is set with --match, which compares no keys, because clients keep writing them.
	Matched *Matched `json:"matched,omitempty"`
	// Replicas counts the replicas that are in sync. Unconfirmed counts the other servers that should be running, but
	// did not answer or replicate.
	Replicas    int `json:"replicas"`
	Unconfirmed int `json:"unconfirmed"`
}

// awaitReplicas waits for the replicas that were reachable at the start, and counts them and the others in done.
func (r *Restore) awaitReplicas(ctx context.Context, done *Result) error {
	masters, replicas := r.target.Servers()
	done.Replicas, done.Unconfirmed = replicas, max(len(r.servers.Addrs)-masters-replicas, 0)
	return r.target.AwaitReplicas(ctx)
}

// Run copies the source into the group. Unless overwrite is set, it fails if data would be lost, and
// keeps the keys that clients create meanwhile. An interrupted run leaves a marker in the group; run it
// again to finish. With Options.Match, overwrite has no effect.
func (r *Restore) Run(ctx context.Context, overwrite bool) (done Result, err error) {
	if r.target != nil { // a failed run has closed it
		if err := r.target.RaiseLimit(ctx); err != nil {
			return done, err
		}
	}
	if r.o.Match != "" {
		return r.runMatching(ctx)
	}
	began := false
	mark := fmt.Sprintf("a restore of %s, started at %s", r.Source, time.Now().UTC().Format(time.RFC3339))
	err = r.retryOnFailover(ctx, func(ctx context.Context) error {
		if !began && !overwrite {
			now, err := r.target.UserKeys(ctx)
			if err != nil {
				return err
			}
			if r.Lost.Any() || now > r.Held {
				return ErrNotNamed
			}
		}
		if err := r.checkUnchanged(); err != nil {
			return err
		}
		began = true
		err := r.o.Effects.Do(ctx, LabelMark, func(ctx context.Context) error { return r.target.Mark(ctx, mark) })
		if err == nil && overwrite {
			r.o.report("removing the group's keys", 0)
			err = r.o.Effects.Do(ctx, LabelClear, func(ctx context.Context) error { return r.target.Clear(ctx, mark) })
		}
		if err == nil {
			defer r.target.DeferRewrites(ctx, r.bytes)()
		}
		if err == nil {
			done, err = r.fill(ctx, overwrite)
		}
		if err != nil {
			return err
		}
		return r.o.Effects.Do(ctx, LabelFinish, func(ctx context.Context) error {
			if err := r.target.Mark(ctx, ""); err != nil {
				return err
			}
			all, err := r.target.Count(ctx)
			done.Keys = all.Keys
			if err == nil && done.Keys != done.Compared.Equal { // this takes a scan of all keys
				done.Keys, err = r.target.UserKeys(ctx)
			}
			return errors.Join(err, r.awaitReplicas(ctx, &done))
		})
	})
	if err != nil && began {
		err = fmt.Errorf("%w: %w", ErrInterrupted, err)
	}
	return done, err
}

// fill copies and compares all parts, then waits for the replicas.
func (r *Restore) fill(ctx context.Context, overwrite bool) (done Result, _ error) {
	copyKeys := keycopy.CopyMissing
	if overwrite {
		copyKeys = keycopy.Copy
	}
	for i := range r.parts {
		l, err := r.part(ctx, i)
		if err != nil {
			return done, err
		}
		err = r.o.Effects.Do(ctx, LabelCopy, func(ctx context.Context) error {
			copied := r.o.meter("copying"+r.source.partSuffix(i), l.count.Keys)
			_, err := copyKeys(ctx, l.Side, r.target, func(d keycopy.Done) { copied(d.Keys) })
			return cmp.Or(r.checkUnchanged(), err)
		})
		if err != nil {
			return done, err
		}
		compared := r.o.meter("comparing"+r.source.partSuffix(i), l.count.Keys)
		d, err := r.owners.subset(i).Compare(ctx, l.Side, r.target, compared)
		if err = cmp.Or(r.checkUnchanged(), err); err != nil {
			return done, err
		}
		done.Compared.Add(d)
	}
	done.Expired = max(0, r.Keys-done.Compared.Equal-done.Compared.Missing-done.Compared.Other-done.Compared.Uncompared)
	r.o.report("waiting for the replicas", 0)
	return done, r.target.AwaitReplicas(ctx)
}
