package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/security/secret"
)

// FindLogEnd selects all the data that the store has: a backup and its log up to the end. If no log continues after
// the backup, the result is that of Find without a time. The same safety checks apply to an empty id.
func (r *Repo) FindLogEnd(ctx context.Context, id string) (Found, error) {
	backups, unfinished, err := r.candidates(ctx, id)
	if err != nil {
		return Found{}, err
	}
	c, err := r.chain(ctx)
	if err != nil {
		return Found{}, err
	}
	found, err := c.findEnd(ctx, backups)
	switch {
	case err != nil:
	case !found.Logged:
		found, err = r.findNewest(ctx, id, backups, unfinished)
	case id == "" && backups[len(backups)-1].Restorable():
		if found.Warnings, err = r.checkNewest(ctx, backups, nil); err != nil {
			err = fmt.Errorf("%w. The log continues until %s; to restore an earlier time, use --to TIME",
				err, found.At.Format(time.RFC3339))
		}
	}
	if err != nil {
		return Found{}, err
	}
	found.addWarnings(backups)
	if len(c.parts) == 0 || c.parts[len(c.parts)-1].end <= found.At.Unix() {
		return found, nil
	}
	if c.problem != nil && !errors.Is(c.problem, secret.ErrWrongKey) { // with another key, it may be another fleet's log
		return Found{}, c.unreadableEnd()
	}
	end := time.Unix(c.parts[len(c.parts)-1].end, 0).UTC()
	found.Warnings = append(found.Warnings, fmt.Sprintf("the store has a log until %s, but it has a gap or needs "+
		"another key, so its later writes are not included", end.Format(time.RFC3339)))
	return found, nil
}

func (c *chain) unreadableEnd() error {
	return fmt.Errorf("cannot read the log to its end: %w; select a backup with --backup, or a time with --to", c.problem)
}

// findEnd returns the last point of the log that follows the newest backup, or the zero value. An earlier backup is
// used if only that one leads there.
func (c *chain) findEnd(ctx context.Context, backups []Entry) (best Found, _ error) {
	newest := backups[len(backups)-1]
	for _, e := range slices.Backward(backups) {
		if !e.Restorable() {
			continue
		}
		found, err := c.endAfter(ctx, e.Manifest)
		if err != nil {
			return Found{}, err
		}
		if found.Logged && found.At.After(best.At) && (e.ID == newest.ID || found.At.After(newest.At)) {
			best = found
		}
		if best.Logged && best.At.Unix() >= c.parts[len(c.parts)-1].end {
			break
		}
	}
	return best, nil
}

// endAfter returns the end of the log that continues from a backup, or the zero value. Unlike a second that a user
// chooses, the end needs no mark, so it includes the writes of a master that was slow to respond.
func (c *chain) endAfter(ctx context.Context, m *Manifest) (Found, error) {
	reachable, err := c.reachableFrom(ctx, m)
	if err != nil {
		return Found{}, err
	}
	for _, p := range slices.Backward(c.parts) {
		if _, reached := reachable[p]; !reached {
			continue
		}
		h, err := c.head(ctx, p)
		if err != nil {
			return Found{}, err
		} else if h == nil {
			return Found{}, c.unreadableEnd()
		}
		var end checkpoint
		for _, s := range h.To.Shards {
			end.Offsets = append(end.Offsets, s.Offset)
		}
		at := time.Unix(p.end, 0).UTC()
		if continues := at.After(m.At) || p.to.sum > m.point().id().sum; !continues || !end.includes(m) {
			break
		}
		if at.Before(m.At) { // the log has another clock
			at = m.At
		}
		return Found{Manifest: *m, At: at, Logged: true, path: reachable.pathTo(p), offsets: end.Offsets}, nil
	}
	return Found{}, nil
}
