package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Keep is a retention policy: the newest Count good backups, and all younger than For. The zero
// value keeps all.
type Keep struct {
	Count int
	For   time.Duration
}

// coversLosses reports whether the policy also keeps the last backups from before a loss of keys. The default does,
// so only a policy that asks for fewer backups does not.
func (k Keep) coversLosses() bool { return k.Count >= fleet.DefaultKeep }

const (
	// abandonedAfter is how long an upload may be idle before it is deleted. A live run re-uploads
	// missing pieces.
	abandonedAfter = 24 * time.Hour
	// logMargin is how much log is kept before the oldest backup, in case its position is
	// unreadable.
	logMargin = time.Minute
)

// expires reports which backups, given oldest first, are past their retention. A bad or foreign backup does not count
// toward Count, and expires when a good one would. The last good backup, any that may be the last verified one, and
// any whose directory cannot be listed are always kept.
func (k Keep) expires(backups []Entry, now time.Time) []bool {
	expired := make([]bool, len(backups))
	good, proven := 0, false
	for i, e := range slices.Backward(backups) {
		verified := e.Verified() && !e.Foreign
		unknown := e.ProofProblem != "" || e.Unreadable && e.has(proofFile)
		last := !proven && (verified || unknown)
		unlisted := e.Unreadable && len(e.files) == 0
		expired[i] = k != Keep{} && good >= max(1, k.Count) && now.Sub(e.At) >= k.For && !last && !unlisted
		if e.Good() && !e.Foreign && !unknown { // its verification may have failed
			good++
		}
		proven = proven || verified
	}
	return expired
}

// Expired is what retention removes.
type Expired struct {
	// Backups lists the IDs of the deleted backups. Size is the total bytes deleted.
	Backups []string `json:"backups"`
	// Unfinished lists the IDs of the deleted interrupted backups. LogParts counts the deleted write log parts.
	Unfinished []string `json:"unfinished"`
	LogParts   int      `json:"log_parts"`
	Size       int64    `json:"size"`
	// Kept is how many backups stay.
	Kept int `json:"kept"`
	// Warnings lists the backups that stay because they are not proven to be this fleet's, and those that are deleted
	// although the default retention would keep them.
	Warnings []string `json:"warnings,omitempty"`

	// Manifests are deleted first, so that no partial backup is visible.
	manifests, others []string
	// newLosses are the backups whose loss must be stored before anything is deleted.
	newLosses []Entry
}

// Empty reports whether there is nothing to remove.
func (ex Expired) Empty() bool { return len(ex.manifests)+len(ex.others) == 0 }

// Expiring returns what k would remove, changing nothing. It includes only what is proven to be this fleet's.
func (r *Repo) Expiring(ctx context.Context, k Keep, now time.Time) (Expired, error) {
	ex := Expired{Backups: []string{}, Unfinished: []string{}}
	backups, unfinished, err := r.listAll(ctx)
	if err != nil {
		return ex, err
	}
	if warning := r.SharedWarning(backups); warning != "" {
		ex.Warnings = append(ex.Warnings, warning)
	}
	markLosses(backups, now)
	var withLog []Entry
	var oldest time.Time
	for i, expired := range k.expires(backups, now) {
		e, own := backups[i], false
		if k.coversLosses() && e.Loss != nil && e.storedLoss == nil {
			ex.newLosses = append(ex.newLosses, e)
		}
		if expired && k.coversLosses() && e.precedesLoss(now) {
			continue // it stays without its log, which has no bound on its size
		}
		if !expired {
			oldest = cmp.Or(oldest, e.At)
		} else if own, err = r.owns(ctx, e); err != nil {
			return ex, err
		} else if !own && !e.Foreign {
			ex.Warnings = append(ex.Warnings, "backup "+e.ID+" is kept, because it may be another fleet's: "+e.Problem)
		}
		if own {
			ex.Backups = append(ex.Backups, e.ID)
			ex.add(e)
		} else {
			withLog = append(withLog, e)
		}
		if own && e.Loss != nil {
			ex.Warnings = append(ex.Warnings, fmt.Sprintf("deleting backup %s, the last from before %s; "+
				"it is kept only if keep is %d or more", e.ID, e.Loss, fleet.DefaultKeep))
		}
	}
	ex.Kept = len(backups) - len(ex.Backups)
	// A backup in progress needs the log too.
	oldest = cmp.Or(oldest, now.Add(-abandonedAfter))
	for _, e := range unfinished {
		if now.Sub(e.written()) < abandonedAfter {
			if e.At.Before(oldest) {
				oldest = e.At
			}
		} else if own, err := r.owns(ctx, e); err != nil {
			return ex, err
		} else if own {
			ex.Unfinished = append(ex.Unfinished, e.ID)
			ex.add(e)
		}
	}
	err = r.expiringLog(ctx, &ex, withLog, oldest.Add(-logMargin))
	return ex, err
}

func (e Entry) written() (last time.Time) {
	for _, o := range e.files {
		if o.Written.After(last) {
			last = o.Written
		}
	}
	return last
}

func (ex *Expired) add(e Entry) {
	ex.Size += e.Size
	for _, file := range slices.Sorted(maps.Keys(e.files)) {
		if file == manifestFile {
			ex.manifests = append(ex.manifests, e.files[file].Name)
		} else {
			ex.others = append(ex.others, e.files[file].Name)
		}
	}
}

// expiringLog adds unneeded log parts to ex. It checks offsets as well as time, since backup and log
// may use different clocks.
func (r *Repo) expiringLog(ctx context.Context, ex *Expired, kept []Entry, before time.Time) error {
	c, err := r.chain(ctx)
	if err != nil {
		return err
	}
	old := slices.DeleteFunc(slices.Clone(c.parts), func(p *logPart) bool { return p.end >= before.Unix() })
	for _, e := range kept {
		if e.Manifest == nil && temporary(e.problem) { // it may need any part
			return nil
		}
		if e.Manifest == nil || len(old) == 0 {
			continue
		}
		found, err := c.reachableFrom(ctx, e.Manifest)
		if err != nil || c.uncertain {
			return err
		}
		old = slices.DeleteFunc(old, func(p *logPart) bool { _, needed := found[p]; return needed })
	}
	if old, err = r.ownParts(ctx, old); err != nil {
		return err
	}
	for _, p := range old {
		ex.others = append(ex.others, r.name(logDir, p.name))
		ex.LogParts = ex.LogParts + 1
		ex.Size = ex.Size + p.size
	}
	return nil
}

// Remove deletes the objects in ex.
func (r *Repo) Remove(ctx context.Context, ex Expired) error {
	if ex.Empty() {
		return nil
	}
	if err := r.storeLosses(ctx, ex.newLosses); err != nil {
		return err
	}
	for _, names := range [][]string{ex.manifests, ex.others} {
		all, ctx := errgroup.WithContext(ctx)
		all.SetLimit(readers)
		for _, name := range names {
			all.Go(func() error {
				if ctx.Err() != nil {
					return ctx.Err()
				}
				return r.Effects.Do(ctx, LabelRemove, func(ctx context.Context) error { return r.store.Remove(ctx, name) })
			})
		}
		if err := all.Wait(); err != nil {
			return err
		}
	}
	return nil
}
