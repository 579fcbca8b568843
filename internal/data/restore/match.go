package restore

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/format/rdb"
)

// Match is what a restore of the keys that match a pattern would do.
type Match struct {
	keycopy.Selection
	keycopy.Survey
	// EarlierBackup is the ID of the previous backup. It is set if the group lacks none of the keys.
	EarlierBackup string `json:"earlier_backup,omitempty"`
}

// MarshalJSON keeps the bytes of a pattern or prefix that is not UTF-8.
func (m Match) MarshalJSON() ([]byte, error) {
	type fields Match
	m.Pattern, m.Prefix = escape.KeyName(m.Pattern), escape.KeyName(m.Prefix)
	return json.Marshal(fields(m))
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
	match := &Match{Selection: r.o.selection(), Survey: keycopy.Survey{Replace: r.o.Replace}}
	p := Plan{Source: r.Source, At: r.At, Warnings: r.source.Warnings, Match: match}
	for i := range r.parts {
		l, err := r.part(ctx, i)
		if err != nil {
			return err
		}
		if err := l.addExpired(ctx, match); err != nil {
			p.Warnings = append(slices.Clone(p.Warnings), "more matching keys may have expired than are reported: "+err.Error())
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
	p.Held = held.Keys
	if match.Replace {
		p.Lost = Loss{Changed: match.Existing.Keys, Examples: slices.Clone(match.Existing.Examples)}
	}
	r.Plan = p
	r.bytes, err = match.CheckMemory(ctx, r.target)
	return cmp.Or(r.checkUnchanged(), err, r.checkDisk())
}

// addExpired adds the selected keys that have expired in the scratch server. It keeps them, but only a snapshot shows them.
func (l *loadedPart) addExpired(ctx context.Context, match *Match) error {
	expiring := l.count.Expiring
	if l.dir.Snapshot != nil {
		expiring -= l.dir.Snapshot.Expiring()
	}
	if expiring == 0 {
		return nil
	}
	return l.server.ReadSnapshot(ctx, func(in io.Reader) error {
		now := time.Now().UnixMilli()
		_, err := rdb.MeasureFile(in, func(key rdb.Usage) {
			if key.Expires && key.ExpiresAt < now && match.Has(key.DB, key.Name) {
				match.Expired.Add(key.DB, key.Name)
			}
		})
		return err
	})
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
		done = Result{Keys: all.Keys, Matched: matched}
		done.Expired = r.Match.Expired.Keys + max(0, r.Match.Keys()-matched.Restored-matched.Kept)
		return cmp.Or(err, r.awaitReplicas(ctx, &done))
	})
	if err != nil && attempts > 0 {
		err = fmt.Errorf("%w: %w", ErrInterrupted, err)
	}
	return done, err
}
