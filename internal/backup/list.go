package backup

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/internal/store"
)

// Entry is a backup in a store.
type Entry struct {
	ID string `json:"id"`
	// At is its moment; when it was begun, where its manifest cannot be read.
	At time.Time `json:"at"`
	// Size is what it takes in the store.
	Size     int64     `json:"size"`
	Manifest *Manifest `json:"manifest,omitempty"`
	Proof    *Proof    `json:"proof,omitempty"`
	// Problem says why it cannot be restored with this key, as far as that shows without reading its pieces.
	Problem string `json:"problem,omitempty"`

	problem error
	files   map[string]store.Object
}

// Good: nothing is known against it.
func (e Entry) Good() bool { return e.Problem == "" && (e.Proof == nil || e.Proof.OK) }

// Proven: it is good, and a restore has shown that.
func (e Entry) Proven() bool { return e.Good() && e.Proof != nil }

// Listing is all that a store has of a group.
type Listing struct {
	// Backups has the oldest first.
	Backups []Entry  `json:"backups"`
	Windows []Window `json:"windows"`
	LogSize int64    `json:"log_size"`
}

// List reads each manifest and the names of the log; Backups is cheaper.
func (r *Repo) List(ctx context.Context) (l Listing, err error) {
	if l.Backups, err = r.Backups(ctx); err != nil {
		return l, err
	}
	c, err := r.chain(ctx)
	if err != nil {
		return l, err
	}
	for _, p := range c.parts {
		l.LogSize += p.size
	}
	l.Windows = []Window{}
	for _, e := range l.Backups {
		if e.Good() {
			found, err := c.reach(ctx, e.Manifest)
			if err != nil {
				return l, err
			}
			l.Windows = merged(append(l.Windows, found.windows(e.Manifest)...))
		}
	}
	return l, nil
}

// Backups gives those that have a manifest, the oldest first.
func (r *Repo) Backups(ctx context.Context) ([]Entry, error) {
	backups, _, err := r.folders(ctx)
	return backups, err
}

// readers is how many small objects are asked for at once.
const readers = 8

// folders also gives those without a manifest, of runs that go on or have died.
func (r *Repo) folders(ctx context.Context) (backups, unfinished []Entry, err error) {
	objects, err := r.store.List(ctx, r.name(backupsFolder))
	if err != nil {
		return nil, nil, err
	}
	byID := map[string]Entry{}
	for _, o := range objects {
		id, file, inside := strings.Cut(strings.TrimPrefix(o.Name, r.name(backupsFolder)+"/"), "/")
		at, ours := begun(id)
		if !ours || !inside {
			continue
		}
		e, known := byID[id]
		if !known {
			e = Entry{ID: id, At: at, files: map[string]store.Object{}}
		}
		e.files[file], e.Size = o, e.Size+o.Size
		byID[id] = e
	}
	backups = []Entry{}
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		if byID[id].has(manifestFile) {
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
	return backups, unfinished, err
}

func (e Entry) has(file string) bool {
	_, there := e.files[file]
	return there
}

func (r *Repo) read(ctx context.Context, e *Entry) error {
	var m Manifest
	if e.problem = r.getSigned(ctx, r.name(backupsFolder, e.ID, manifestFile), &m); e.problem == nil {
		e.Manifest, e.At = &m, m.At
		for _, p := range m.pieces() {
			if name := r.name(backupsFolder, e.ID, p.Name); !e.has(p.Name) {
				e.problem = cmp.Or(e.problem, missing(name))
			} else if size := e.files[p.Name].Size; size != p.Size {
				e.problem = cmp.Or(e.problem, wrongSize(name, size, p.Size))
			}
		}
	}
	if e.problem != nil {
		if !unreadable(e.problem) {
			return e.problem
		}
		e.Problem = e.problem.Error()
	}
	if !e.has(proofFile) {
		return nil
	}
	var p Proof
	err := r.getSigned(ctx, r.name(backupsFolder, e.ID, proofFile), &p)
	if err == nil {
		e.Proof = &p
	} else if !unreadable(err) { // which is as good as none
		return err
	}
	return nil
}
