package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/internal/data/storage"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// markForeign sets Entry.Foreign. The key identifies a fleet, unless manifests show that several fleets use it.
func (r *Repo) markForeign(ctx context.Context, backups []Entry) {
	ofKey, shared := map[string]string{}, map[string]bool{}
	for _, e := range backups {
		if m := e.Manifest; m != nil && m.FleetID != "" {
			ofKey[m.signer] = cmp.Or(ofKey[m.signer], m.FleetID)
			if ofKey[m.signer] != m.FleetID {
				shared[m.signer] = true
			}
		}
	}
	own, fleets := "", fleetsOfGroups(backups)
	if r.FleetID != nil && len(shared) > 0 {
		own = r.FleetID(ctx)
	}
	for i, e := range backups {
		backups[i].Foreign = errors.Is(e.problem, secret.ErrWrongKey)
		if m := e.Manifest; m != nil && shared[m.signer] {
			backups[i].Foreign = own == "" || fleets.of(m) != own
		}
	}
}

// SharedWarning returns a warning if some of the backups are foreign, or else "".
func (r *Repo) SharedWarning(backups []Entry) string {
	foreign := slices.DeleteFunc(slices.Clone(backups), func(e Entry) bool { return !e.Foreign })
	if len(foreign) == 0 {
		return ""
	}
	return fmt.Sprintf("%s in %s has backups of another fleet or key (%d, the newest is %s), which retention does not delete. "+
		"Give each fleet its own path; after a key rotation, run: redfleet backup expire %s --old-key FILE",
		r.name(), r.store, len(foreign), foreign[len(foreign)-1].ID, r.group)
}

// owns reports whether a backup is proven to be this fleet's: by the signature of its manifest or, if that is missing
// or unreadable, because the key opens its largest file.
func (r *Repo) owns(ctx context.Context, e Entry) (bool, error) {
	if e.Foreign || e.Manifest != nil || errors.Is(e.problem, errNewer) || len(e.files) == 0 {
		return !e.Foreign && e.Manifest != nil, nil
	}
	files := maps.Clone(e.files)
	if delete(files, manifestFile); len(files) > 1 {
		delete(files, proofFile)
	} else if len(files) == 0 || e.has(proofFile) {
		return provenBy(r.getSigned(ctx, r.name(backupsDir, e.ID, proofFile), &Proof{}))
	}
	largest := slices.MaxFunc(slices.Collect(maps.Values(files)), func(a, b storage.Object) int { return cmp.Compare(a.Size, b.Size) })
	object, err := r.get(ctx, largest.Name)
	if err != nil {
		return provenBy(err)
	}
	defer object.Close()
	_, err = r.key.DecryptingReader(object)
	return err == nil, nil
}

// provenBy interprets the result of reading a signed object.
func provenBy(err error) (bool, error) {
	if unreadable(err) {
		return false, nil
	}
	return err == nil, err
}

// ownParts returns those of the log parts, sorted by time, that this fleet signed. A log continues only within one
// fleet, so a damaged or archived part belongs to the fleet of its successor, and another fleet's log costs few reads.
func (r *Repo) ownParts(ctx context.Context, parts []*logPart) (own []*logPart, _ error) {
	ownAt, foreignAt := map[pointID]bool{}, map[pointID]bool{}
	for len(parts) > 0 {
		newest := parts[max(0, len(parts)-readers):]
		parts = parts[:len(parts)-len(newest)]
		problems := make([]error, len(newest))
		var all errgroup.Group
		for i, p := range slices.Backward(newest) {
			if foreignAt[p.to] {
				foreignAt[p.from], problems[i] = true, secret.ErrWrongKey
				continue
			}
			all.Go(func() error {
				problems[i] = r.getSigned(ctx, r.name(logDir, p.name), &partHeader{})
				_, err := provenBy(problems[i])
				return err
			})
		}
		if err := all.Wait(); err != nil {
			return nil, err
		}
		for i, p := range slices.Backward(newest) {
			switch err := problems[i]; {
			case errors.Is(err, secret.ErrWrongKey):
				foreignAt[p.from] = true
			case err == nil, ownAt[p.to] && !temporary(err):
				ownAt[p.from], own = true, append(own, p)
			}
		}
	}
	return own, nil
}
