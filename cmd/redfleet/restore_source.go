package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/backup"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/restore"
	"github.com/redfleet/redfleet/internal/scratch"
	"github.com/redfleet/redfleet/internal/specfile"
)

// restoreSource is what the flags name.
type restoreSource struct {
	restore.Source
	// spec is that of the group that it was taken of; empty for files.
	spec fleet.GroupSpec
	// zone is the one that --to was understood in.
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
			return s, usagef("--of %s: %q cannot be the name of a fleet", f.of, a)
		}
	} else {
		group = cmp.Or(f.of, group)
	}
	if files, found, err := f.files(group); found {
		s.Source = restore.OfFiles(f.from, files, to)
		return s, err
	}
	if f.fleet != "" && f.from == "" {
		return s, usagef("--of names a fleet; say with --from where its backups are")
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
	return restoreSource{restore.OfBackup(b.Repo, found), found.Manifest.Spec, s.zone, func() { _ = b.store.Close() }}, nil
}

// files are those that --from names, where it is no store.
func (f *restoreFlags) files(group string) (_ scratch.Files, found bool, err error) {
	if f.from == "" || strings.Contains(f.from, "://") {
		return scratch.Files{}, false, nil
	}
	name, _ := f.conn.fleetName() // where that is not known, the next step says so
	if _, err := os.Stat(filepath.Join(f.from, cmp.Or(f.fleet, name), group)); err == nil {
		return scratch.Files{}, false, nil
	}
	files, err := scratch.FindFiles(f.from)
	switch _, absent := os.Stat(f.from); {
	case errors.Is(err, scratch.ErrNoData), errors.Is(absent, fs.ErrNotExist) && strings.Contains(f.from, ":"):
		return files, false, nil
	case err == nil && (f.of != "" || f.id != ""):
		err = usagef("%s is data files, and --of and --backup choose in a store", f.from)
	}
	return files, true, err
}

// explainMissing adds what helps where a store does not give the backup.
func explainMissing(cmd *cobra.Command, b groupBackups, group string, to time.Time, err error) error {
	if !errors.Is(err, backup.ErrNone) {
		return err
	}
	if own, _ := b.store.List(cmd.Context(), b.fleet+"/"+group+"/backups"); len(own) > 0 {
		if !to.IsZero() {
			err = fmt.Errorf("--to is understood as %s, and %w", to.Format(restore.Shown), err)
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
	return fmt.Errorf("%w; it has backups of %s: name one with --of", err, strings.Join(brief(slices.Sorted(maps.Keys(others))), ", "))
}

// ensure makes the group where the spec lacks it, as apply would, and waits until it is verified.
func (f *restoreFlags) ensure(cmd *cobra.Command, group string, like fleet.GroupSpec) error {
	a := &application{conn: &f.conn, unseen: true, yes: f.yes, where: f.where, patience: patience{wait: true, timeout: 5 * time.Minute},
		out: cmd.ErrOrStderr(), ask: cmd.ErrOrStderr()}
	rolloutFlags(&cobra.Command{}, &a.asked.Rollout) // for their defaults
	defer a.close()
	if err := a.open(cmd, ""); err != nil {
		return err
	}
	spec := fleet.Spec{Fleet: fleet.FleetSpec{Name: a.name}}
	if a.now.Spec != nil {
		spec = a.now.Spec.Spec
	}
	if g, there := spec.Group(group); there {
		if len(f.nodes) > 0 && a.now.Groups[group].Phase != fleet.PhaseServing { // an earlier run has made it
			return a.await(cmd.Context(), fleet.Spec{Fleet: spec.Fleet, Groups: []fleet.GroupSpec{g}})
		}
		return nil
	}
	switch {
	case len(f.nodes) == 0:
		var known []string
		for _, g := range spec.Groups {
			known = append(known, g.Name)
		}
		return usagef("fleet %q has no group %q%s; have it made with --nodes, as in --nodes n1,n2,n3", a.name, group, didYouMean(group, known))
	case f.dryRun:
		return usagef("--dry-run holds the data against a group, and %q is not made yet; redfleet backup verify tries a backup without one", group)
	case f.out.json() && !f.yes:
		return usagef("it asks before it makes a group, which -o json leaves no room for; give --yes too")
	}
	made := restore.GroupLike(like, group, f.nodes, spec)
	spec.Groups = append(slices.Clone(spec.Groups), made)
	text, err := specfile.SpecText(spec)
	if err != nil {
		return err
	}
	out := cmd.OutOrStdout()
	defer cmd.SetOut(out)
	cmd.SetOut(cmd.ErrOrStderr())
	a.patience.wait = false // not for the other groups: one of them can be why a restore is needed
	if err := a.run(cmd, "the spec with "+group, text); err != nil {
		return err
	}
	fmt.Fprintf(a.ask, "put group %s into your spec file too; redfleet spec show prints it\n", group)
	a.patience.wait = true
	return a.await(cmd.Context(), fleet.Spec{Fleet: spec.Fleet, Groups: []fleet.GroupSpec{made}})
}
