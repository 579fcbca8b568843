package backup

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/internal/data/storage"
)

// Entry is a backup in a store.
type Entry struct {
	ID string `json:"id"`
	// At is the recovery point, or the start time if the manifest is unreadable.
	At time.Time `json:"at"`
	// Size is the stored size in bytes.
	Size     int64     `json:"size"`
	Manifest *Manifest `json:"manifest,omitempty"`
	Proof    *Proof    `json:"proof,omitempty"`
	// Problem is why the backup cannot be restored with this key, as far as is known without reading its data.
	Problem string `json:"problem,omitempty"`
	// Unreadable is set if Problem is that the store does not return one of its objects. The backup may be intact.
	Unreadable bool `json:"unreadable,omitempty"`
	// ProofProblem is why the verification result cannot be read. Proof is the verification result.
	ProofProblem string `json:"proof_problem,omitempty"`
	// Foreign is set if it was made with another key, or may be from another fleet that has the same key.
	Foreign bool `json:"foreign,omitempty"`
	// Loss is set if the group lost most of its keys after this backup, so that the default retention keeps it longer.
	Loss *KeyLoss `json:"key_loss,omitempty"`

	// storedLoss is the content of its lossFile, unless lossUnreadable is set.
	storedLoss     *KeyLoss
	lossUnreadable bool

	problem error
	files   map[string]storage.Object
}

// Good reports whether the backup has no known problem.
func (e Entry) Good() bool { return e.Problem == "" && (e.Proof == nil || e.Proof.OK) }

// Restorable reports whether the backup is good, or failed verification only because of its key counts.
func (e Entry) Restorable() bool { return e.Problem == "" && (e.Proof == nil || e.Proof.intact()) }

// Verified reports whether the backup is good and verified by a restore.
func (e Entry) Verified() bool { return e.Good() && e.Proof != nil }

// Listing describes a group's stored backups and log.
type Listing struct {
	// Backups is sorted oldest first.
	Backups []Entry `json:"backups"`
	// Windows lists the periods that can be restored. Gaps lists the periods between them, which cannot.
	Windows []Window `json:"windows"`
	Gaps    []Window `json:"gaps"`
	// LogProblem is why a part of the write log that follows a backup cannot be read. LogSize is in bytes.
	LogProblem string `json:"log_problem,omitempty"`
	LogSize    int64  `json:"log_size"`
	// Warning is set if some backups are from another fleet or were made with another key.
	Warning string `json:"warning,omitempty"`
}

// List returns the backups and recovery windows. Backups is cheaper.
func (r *Repo) List(ctx context.Context) (l Listing, err error) {
	if l.Backups, err = r.Backups(ctx); err != nil {
		return l, err
	}
	markLosses(l.Backups, time.Now())
	c, err := r.chain(ctx)
	if err != nil {
		return l, err
	}
	for _, p := range c.parts {
		l.LogSize += p.size
	}
	l.Windows, l.Warning = []Window{}, r.SharedWarning(l.Backups)
	for _, e := range l.Backups {
		if e.Restorable() {
			found, err := c.reachableFrom(ctx, e.Manifest)
			if err != nil {
				return l, err
			}
			l.Windows = mergeWindows(append(l.Windows, c.windows(e.Manifest, found)...))
		}
	}
	l.Gaps = gaps(l.Windows)
	if c.problem != nil {
		l.LogProblem = c.problem.Error()
	}
	return l, nil
}

// Backups returns the backups with a manifest, oldest first.
func (r *Repo) Backups(ctx context.Context) ([]Entry, error) {
	backups, _, err := r.listAll(ctx)
	return backups, err
}

// readers limits concurrent requests for small objects.
const readers = 8

// listAll is like Backups, but also returns running and interrupted backups.
func (r *Repo) listAll(ctx context.Context) (backups, unfinished []Entry, err error) {
	objects, err := r.store.List(ctx, r.name(backupsDir))
	if err != nil {
		return nil, nil, err
	}
	byID := map[string]Entry{}
	for _, o := range objects {
		id, file, inside := strings.Cut(strings.TrimPrefix(o.Name, r.name(backupsDir)+"/"), "/")
		at, ours := startTimeOf(id)
		if !ours || !inside && o.Err == nil {
			continue
		}
		e, known := byID[id]
		if !known {
			e = Entry{ID: id, At: at, files: map[string]storage.Object{}}
		}
		if inside {
			e.files[file], e.Size = o, e.Size+o.Size
		} else {
			e.problem = o.Err
		}
		byID[id] = e
	}
	backups = []Entry{}
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		if byID[id].has(manifestFile) || byID[id].problem != nil {
			backups = append(backups, byID[id])
		} else {
			unfinished = append(unfinished, byID[id])
		}
	}
	var all errgroup.Group
	all.SetLimit(readers)
	for i := range backups {
		all.Go(func() error { return r.read(ctx, &backups[i]) })
	}
	err = all.Wait()
	// Retention may have removed one since the store listed it.
	backups = slices.DeleteFunc(backups, func(e Entry) bool { return e.Manifest == nil && errors.Is(e.problem, errMissing) })
	slices.SortStableFunc(backups, func(a, b Entry) int { return a.At.Compare(b.At) })
	r.markForeign(ctx, backups)
	return backups, unfinished, err
}

func (e Entry) has(file string) bool {
	_, there := e.files[file]
	return there
}

func (r *Repo) read(ctx context.Context, e *Entry) error {
	if e.problem == nil {
		e.problem = r.readManifest(ctx, e)
	}
	if e.problem != nil {
		if !unreadable(e.problem) {
			return e.problem
		}
		e.Problem, e.Unreadable = e.problem.Error(), errors.Is(e.problem, storage.ErrUnreadable)
	}
	if err := r.readLoss(ctx, e); err != nil || !e.has(proofFile) {
		return err
	}
	var p Proof
	switch err := r.getSigned(ctx, r.name(backupsDir, e.ID, proofFile), &p); {
	case err == nil:
		e.Proof = &p
	case errors.Is(err, storage.ErrUnreadable):
		e.ProofProblem = err.Error()
	case !unreadable(err): // treat a damaged result as missing
		return err
	}
	return nil
}

// readManifest loads the manifest, and checks that each piece is listed with its size and is not archived.
func (r *Repo) readManifest(ctx context.Context, e *Entry) error {
	var m Manifest
	if err := r.getSigned(ctx, r.name(backupsDir, e.ID, manifestFile), &m); err != nil {
		return err
	}
	e.Manifest, e.At = &m, m.At
	for _, p := range m.pieces() {
		switch name, o := r.name(backupsDir, e.ID, p.Name), e.files[p.Name]; {
		case !e.has(p.Name):
			return missing(name)
		case o.Size != p.Size:
			return wrongSize(name, o.Size, p.Size)
		case o.Cold: // lifecycle rules skip small objects, so the manifest can be readable while a piece is not
			object, err := r.get(ctx, name)
			if err != nil {
				return err
			}
			_ = object.Close() // it was only opened
		}
	}
	return nil
}
