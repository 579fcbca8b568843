package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Found is a backup and the log up to a recovery point.
type Found struct {
	Manifest Manifest
	// At is the recovery point: the backup's time or the start of a second.
	At time.Time
	// Logged is set if the log is used, so the manifest's key counts do not apply.
	Logged bool
	// Slack is the uncertainty of At: all writes acknowledged before At are included, and none sent
	// after At+Slack. It is the masters' response time, about 1 ms and at most MaxSlack. FindLogEnd does not set it.
	Slack time.Duration
	// Warnings name other backups that the user may have meant.
	Warnings []string

	path    []*logPart
	offsets []int64
}

// Latest selects the newest backup, without the safety checks of an empty id.
const Latest = "latest"

// Find selects the data for a restore. If to is zero, that is a backup alone. Otherwise it includes
// the log up to the start of that second, from the named backup or the newest good one that reaches
// it. id may be a prefix.
func (r *Repo) Find(ctx context.Context, id string, to time.Time) (Found, error) {
	backups, unfinished, err := r.candidates(ctx, id)
	if err != nil {
		return Found{}, err
	}
	var found Found
	if to.IsZero() {
		found, err = r.findNewest(ctx, id, backups, unfinished)
	} else {
		found, err = r.findByTime(ctx, backups, to.Truncate(time.Second).UTC())
	}
	found.addWarnings(backups)
	return found, err
}

// candidates returns the backup that id names, or else all. At least one of them is restorable.
func (r *Repo) candidates(ctx context.Context, id string) (backups, unfinished []Entry, _ error) {
	backups, unfinished, err := r.listAll(ctx)
	if err != nil {
		return nil, nil, err
	}
	if id != "" && id != Latest {
		e, err := r.findByID(backups, unfinished, id)
		if err != nil {
			return nil, nil, err
		}
		e.Proof = nil // naming a backup overrides a failed verification
		backups = []Entry{e}
	}
	if len(backups) == 0 {
		return nil, nil, fmt.Errorf("%w of %s/%s found in %s", ErrNone, r.fleet, r.group, r.store)
	}
	if !slices.ContainsFunc(backups, Entry.Restorable) {
		return nil, nil, backups[len(backups)-1].refusal()
	}
	return backups, unfinished, nil
}

// findNewest selects the newest of the candidates, without the log.
func (r *Repo) findNewest(ctx context.Context, id string, backups, unfinished []Entry) (_ Found, err error) {
	newest := backups[len(backups)-1]
	if !newest.Restorable() {
		good := slices.DeleteFunc(slices.Clone(backups), func(e Entry) bool { return !e.Restorable() })
		return Found{}, fmt.Errorf("%w; the newest good backup is %s: use --backup %[2]s", newest.refusal(), good[len(good)-1].ID)
	}
	found := Found{Manifest: *newest.Manifest, At: newest.At}
	if id == "" {
		found.Warnings, err = r.checkNewest(ctx, backups, unfinished)
	}
	return found, err
}

// addWarnings adds what the listing shows about the chosen backup.
func (f *Found) addWarnings(backups []Entry) {
	for _, e := range backups {
		if e.ID == f.Manifest.ID && e.Foreign {
			f.Warnings = append(f.Warnings, "several fleets store backups here with the same key, and this one may be another fleet's")
		}
		if e.ID == f.Manifest.ID && f.Logged && !e.Good() { // without the log, loading it compares the counts again
			f.Warnings = append(f.Warnings, "verification failed: "+e.Proof.Problem)
		}
	}
}

func (e Entry) refusal() error {
	if e.problem != nil {
		return e.problem
	}
	return damaged("backup "+e.ID, "verification failed: "+e.Proof.Problem+"; to try it anyway, use --backup "+e.ID)
}

func (r *Repo) findByID(backups, unfinished []Entry, id string) (Entry, error) {
	other := func(e Entry) bool {
		return !strings.HasPrefix(strings.ToLower(e.ID), strings.ToLower(strings.TrimSpace(id)))
	}
	switch backups, unfinished = slices.DeleteFunc(backups, other), slices.DeleteFunc(unfinished, other); {
	case len(backups) == 1:
		return backups[0], nil
	case len(backups) > 1:
		return Entry{}, fmt.Errorf("%d backup IDs start with %q, from %s to %s; specify one", len(backups), id, backups[0].ID, backups[len(backups)-1].ID)
	case len(unfinished) > 0:
		return Entry{}, damaged(r.name(backupsDir, unfinished[0].ID, manifestFile), "it is missing, so the backup is unfinished or was partly deleted")
	}
	return Entry{}, fmt.Errorf("%w %q of %s/%s found in %s; see: redfleet backup list %s", ErrNone, id, r.fleet, r.group, r.store, r.group)
}

func (r *Repo) findByTime(ctx context.Context, backups []Entry, to time.Time) (Found, error) {
	c, err := r.chain(ctx)
	if err != nil {
		return Found{}, err
	}
	var windows []Window
	var passed error
	for _, e := range slices.Backward(backups) {
		if !e.Restorable() {
			if passed == nil && e.At.Before(to) {
				passed = e.refusal()
			}
			continue
		}
		found, err := c.reachableFrom(ctx, e.Manifest)
		if err != nil {
			return Found{}, err
		}
		if f, ok, err := c.findSecond(ctx, e.Manifest, found, to); ok || err != nil {
			return f, err
		}
		windows = mergeWindows(append(windows, c.windows(e.Manifest, found)...))
	}
	for _, problem := range []error{c.problem, passed} {
		if problem != nil {
			return Found{}, fmt.Errorf("%w covers %s: %w; %s", ErrNone, to.Format(time.RFC3339), problem, nearest(backups, windows, to))
		}
	}
	return Found{}, fmt.Errorf("%w covers %s: %s; %s", ErrNone, to.Format(time.RFC3339), c.explainGap(backups, to), nearest(backups, windows, to))
}

func (c *chain) findSecond(ctx context.Context, m *Manifest, found reachableParts, to time.Time) (Found, bool, error) {
	for _, p := range c.parts {
		if _, reached := found[p]; !reached || !p.has(to.Unix()) || !to.After(m.At) {
			continue
		}
		h, err := c.head(ctx, p)
		if err != nil {
			return Found{}, false, err
		}
		if h == nil {
			continue
		}
		if at := h.Marks[to.Unix()-h.Marks[0].Second]; at.includes(m) {
			return Found{Manifest: *m, At: to, Logged: true, Slack: at.Slack, path: found.pathTo(p), offsets: at.Offsets}, true, nil
		}
	}
	return Found{}, false, nil
}

// explainGap returns why a second cannot be restored.
func (c *chain) explainGap(backups []Entry, to time.Time) string {
	switch {
	case !to.After(backups[0].At):
		return "that is before backup " + backups[0].ID
	case len(c.parts) == 0:
		return "the store has no backup log for this group (log = true in [group.backup] starts one)"
	case c.parts[len(c.parts)-1].end < to.Unix():
		return "the log ends before that (retry if that was seconds ago, or check the log in redfleet status)"
	case slices.ContainsFunc(c.parts, func(p *logPart) bool { return p.has(to.Unix()) }):
		return "the log has a gap or a missing part between the last backup and that time"
	}
	return "the log has no position for that second: it was not running then, or a master did not respond in time"
}

// nearest describes the closest recovery points on either side.
func nearest(backups []Entry, windows []Window, to time.Time) string {
	var before, after time.Time
	names := map[time.Time]string{}
	note := func(at time.Time, name string) {
		names[at] = name
		if at.Before(to) && at.After(before) {
			before = at
		} else if at.After(to) && (after.IsZero() || at.Before(after)) {
			after = at
		}
	}
	for _, w := range windows {
		note(w.From, w.From.Format(time.RFC3339))
		note(w.To, w.To.Format(time.RFC3339))
	}
	for _, e := range backups {
		if e.Restorable() {
			note(e.At, "backup "+e.ID+" without the log")
		}
	}
	var both []string
	for i, at := range []time.Time{before, after} {
		if !at.IsZero() {
			both = append(both, []string{"the nearest earlier recovery point is ", "the nearest later recovery point is "}[i]+names[at])
		}
	}
	if len(both) == 0 {
		return "use --to latest"
	}
	return strings.Join(both, ", and ") + "; pass a time with --to, or a backup with --backup"
}
