package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/restore"
	"github.com/redfleet/redfleet/internal/fleet"
)

// restoreSource is the backup or data files selected by the flags.
type restoreSource struct {
	restore.Source
	// spec describes the source group. For files, at most the engine is set.
	spec fleet.GroupSpec
	// zone is the time zone of --to.
	zone  *time.Location
	close func()
}

func (f *restoreFlags) source(cmd *cobra.Command, group string) (s restoreSource, err error) {
	s = restoreSource{zone: time.Local, close: func() {}}
	var to time.Time
	if cmd.Flags().Changed("to") { // an empty variable in a script must not mean the newest backup
		if to, err = restore.ParseMoment(f.to, time.Now()); err != nil {
			return s, usagef("--to %w", err)
		}
		s.zone = to.Location()
	}
	if a, b, both := strings.Cut(f.of, "/"); both {
		if f.fleet, group = a, b; !fleet.ValidName(a) {
			return s, usagef("--of %s: %q is not a valid fleet name", f.of, a)
		}
	} else {
		group = cmp.Or(f.of, group)
	}
	if files, err := f.files(cmd, group, !to.IsZero()); err != nil {
		return s, err
	} else if files != nil {
		s.Source, s.close = restore.OfFiles(inputsName(f.inputs), files, to), files.Close
		if files.Shards[0].Head().Foreign() {
			s.spec.Engine = fleet.EngineValkey
		}
		return s, nil
	}
	if f.fleet != "" && f.from == "" {
		return s, usagef("--of includes a fleet name; specify that fleet's backup store with --from")
	}
	b, err := f.open(cmd.Context(), group)
	if err != nil {
		return s, err
	}
	found, err := b.Find(cmd.Context(), f.id, to)
	if err != nil {
		defer b.store.Close()
		return s, explainMissing(cmd, b, group, to, err)
	}
	if f.id == "" && to.IsZero() {
		found.Warnings = append(found.Warnings, laterInLog(cmd.Context(), b, found)...)
	}
	return restoreSource{restore.OfBackup(b.Repo, found), found.Manifest.Spec, s.zone, func() { _ = b.store.Close() }}, nil
}

// laterInLog returns a warning if the store has writes from after the backup.
func laterInLog(ctx context.Context, b groupBackups, found backup.Found) []string {
	listing, err := b.List(ctx)
	if err != nil {
		return []string{"cannot check whether the log has later writes: " + err.Error()}
	}
	if n := len(listing.Windows); n > 0 && listing.Windows[n-1].To.After(found.At) {
		return []string{fmt.Sprintf("the log continues after this backup; to include those writes, add --to %s",
			listing.Windows[n-1].To.Format(time.RFC3339))}
	}
	return nil
}

// explainMissing adds hints to a backup.ErrNone error.
func explainMissing(cmd *cobra.Command, b groupBackups, group string, to time.Time, err error) error {
	if !errors.Is(err, backup.ErrNone) {
		return err
	}
	if own, _ := b.store.List(cmd.Context(), b.fleet+"/"+group+"/backups"); len(own) > 0 {
		if !to.IsZero() {
			err = fmt.Errorf("--to was interpreted as %s: %w", to.Format(restore.Shown), err)
		}
		return err
	}
	objects, _ := b.store.List(cmd.Context(), "")
	others := map[string]bool{}
	for _, o := range objects {
		if of, _, found := strings.Cut(o.Name, "/backups/"); found && strings.Count(of, "/") == 1 {
			others[of] = true
		}
	}
	if len(others) == 0 {
		return err
	}
	return fmt.Errorf("%w; the store has backups of %s: select one with --of", err, strings.Join(brief(slices.Sorted(maps.Keys(others))), ", "))
}
