package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/data/keycopy"
)

// Match is what a restore of the keys that match a pattern would do.
type Match struct {
	// Pattern is the argument of --match.
	Pattern string `json:"pattern"`
	keycopy.Survey
}

// Keys counts the source's unexpired keys that match.
func (m Match) Keys() int64 { return m.Missing.Keys + m.Existing.Keys }

// Matched is the outcome of a restore of the keys that match a pattern.
type Matched struct {
	// Restored counts the keys written.
	Restored int64 `json:"restored"`
	// Kept counts the keys that already existed. After a failover, it includes those restored before it.
	Kept int64 `json:"kept"`
	// Restarted is set if a failover restarted the copy.
	Restarted bool `json:"restarted"`
}

// checkMatching is checkParts for a restore with a pattern. It does not scan the group, which is in use.
func (r *Restore) checkMatching(ctx context.Context) error {
	match := &Match{r.o.Match, keycopy.Survey{Replace: r.o.Replace}}
	p := Plan{Source: r.Source, At: r.At, Warnings: r.source.Warnings, Match: match}
	for i := range r.parts {
		l, err := r.part(ctx, i)
		if err != nil {
			return err
		}
		found := func() { r.o.report(fmt.Sprintf("looking up the matching keys: %d so far", match.Keys()), 0) }
		if err := match.Add(ctx, l.Side, r.target, found); err != nil {
			return err
		}
		if err := cmp.Or(r.describePart(ctx, i, &p), r.owners.add(ctx, i, l.Side, nil)); err != nil {
			return err
		}
	}
	held, err := r.target.Count(ctx)
	if err != nil {
		return err
	}
	if p.Unfinished, err = r.target.Marked(ctx); err != nil {
		return err
	}
	if p.Held = held.Keys; match.Replace {
		p.Lost = Loss{Changed: match.Existing.Keys, Examples: slices.Clone(match.Existing.Examples)}
	}
	r.Plan = p
	r.bytes, err = match.CheckMemory(ctx, r.target)
	return cmp.Or(r.checkUnchanged(), err, r.checkDisk())
}

// runMatching is Run for a restore with a pattern. It writes no key but the matching ones, not even the marker.
func (r *Restore) runMatching(ctx context.Context) (done Result, _ error) {
	attempts := 0
	err := r.retryOnFailover(ctx, func(ctx context.Context) error {
		if err := r.checkUnchanged(); err != nil {
			return err
		}
		attempts++
		matched, copied := &Matched{Restarted: attempts > 1}, r.o.meter("copying", r.Match.Keys())
		for i := range r.parts {
			l, err := r.part(ctx, i)
			if err != nil {
				return err
			}
			err = r.o.Effects.Do(ctx, LabelCopy, func(ctx context.Context) error {
				d, err := keycopy.CopySelected(ctx, l.Side, r.target, r.o.Replace, func(d keycopy.Done) {
					copied(matched.Restored + matched.Kept + d.Keys)
				})
				matched.Restored, matched.Kept = matched.Restored+d.Keys-d.Existing, matched.Kept+d.Existing
				return cmp.Or(r.checkUnchanged(), err)
			})
			if err != nil {
				return err
			}
		}
		r.o.report("waiting for the replicas", 0)
		all, err := r.target.Count(ctx)
		done = Result{Keys: all.Keys, Expired: max(0, r.Match.Keys()-matched.Restored-matched.Kept), Matched: matched}
		return cmp.Or(err, r.target.AwaitReplicas(ctx))
	})
	if err != nil && attempts > 0 {
		err = fmt.Errorf("%w: %w", ErrInterrupted, err)
	}
	return done, err
}
