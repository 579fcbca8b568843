package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/restore"
	"github.com/redfleet/redfleet/internal/data/tempserver"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// restoreSource is the backup or data files that a request selects.
type restoreSource struct {
	restore.Source
	// spec describes the source group. For files, at most the engine is set.
	spec fleet.GroupSpec
	// zone is the time zone of --to.
	zone  *time.Location
	close func()
	// earlier returns the ID of the previous backup, or "". It is nil for data files.
	earlier func() string
}

func (r *restoreRun) source(ctx context.Context) (restoreSource, error) {
	s := restoreSource{zone: time.Local, close: func() {}}
	to, err := r.time()
	if err != nil {
		return s, err
	}
	if !to.IsZero() {
		s.zone = to.Location()
	}
	group := cmp.Or(r.Of, r.Group)
	if fleetName, groupName, both := strings.Cut(r.Of, "/"); both {
		if !fleet.ValidName(fleetName) {
			return s, admin.Usagef("--of %s: %q is not a valid fleet name", r.Of, fleetName)
		}
		r.otherFleet, group = fleetName, groupName
	}
	if files, err := r.files(ctx, group, !to.IsZero()); err != nil {
		return s, err
	} else if files != nil {
		s.Source, s.close = restore.OfFiles(inputsName(r.Inputs), files, to), files.Close
		if files.Shards[0].Head().Foreign() {
			s.spec.Engine = fleet.EngineValkey
		}
		return s, nil
	}
	if r.otherFleet != "" && r.From == "" {
		return s, admin.Usagef("--of includes a fleet name; specify that fleet's backup store with --from")
	}
	s, err = r.storedSource(ctx, group, to, s)
	if errors.Is(err, backup.ErrNone) && r.OrFrom != "" {
		r.From = r.OrFrom
		second, problem := r.storedSource(ctx, group, to, s)
		if problem == nil {
			return second, nil
		}
		err = errors.Join(err, problem)
	}
	return s, err
}

// storedSource completes s with a backup from the store in r.From.
func (r *restoreRun) storedSource(ctx context.Context, group string, to time.Time, s restoreSource) (restoreSource, error) {
	location := r.BackupLocation
	location.Group = group
	b, err := openBackups(ctx, r.s, location)
	if err != nil {
		return s, err
	}
	found, err := r.find(ctx, b, to)
	if err != nil {
		defer b.store.Close()
		return s, withLastResort(explainMissing(ctx, b, group, to, err))
	}
	s.Source, s.spec, s.close = restore.OfBackup(b.Repo, found), found.Manifest.Spec, func() { _ = b.store.Close() }
	s.earlier = func() string {
		if found.Logged { // the backup itself precedes the point in time
			return found.Manifest.ID
		}
		if m, _ := earlierBackup(ctx, b.Repo, &found.Manifest, ""); m != nil { // it is only a hint
			return m.ID
		}
		return ""
	}
	return s, nil
}

// find selects the backup and its log. If the log continues after the backup, there is no safe default: the backup
// alone lacks the later writes, and the log's end includes the mistake that the restore may be meant to undo.
func (r *restoreRun) find(ctx context.Context, b groupBackups, to time.Time) (backup.Found, error) {
	if !r.toLogEnd() && !r.isDefault() {
		return b.Find(ctx, r.ID, to)
	}
	found, err := b.FindLogEnd(ctx, r.ID)
	if err != nil || !found.Logged || r.toLogEnd() {
		return found, err
	}
	m := found.Manifest
	return backup.Found{}, admin.Usagef("the backup log continues after backup %s; choose what to restore:\n"+
		"  --to latest      every logged write, until %s\n"+
		"  --to TIME        the writes before that time, to undo a mistake\n"+
		"  --backup latest  only the backup: %s as of %s",
		m.ID, found.At.Format(time.RFC3339), text.Count(int(m.Keys()), "key"), m.At.UTC().Format(time.RFC3339))
}

// explainMissing adds hints to a backup.ErrNone error.
func explainMissing(ctx context.Context, b groupBackups, group string, to time.Time, err error) error {
	if !errors.Is(err, backup.ErrNone) {
		return err
	}
	if own, _ := b.store.List(ctx, b.fleet+"/"+group+"/backups"); len(own) > 0 {
		if !to.IsZero() {
			err = fmt.Errorf("--to was interpreted as %s: %w", to.Format(restore.TimeLayout), err)
		}
		return err
	}
	others := storedGroups(ctx, b.store)
	if len(others) == 0 {
		return err
	}
	return fmt.Errorf("%w; the store has backups of %s: select one with --of", err, strings.Join(admin.Abbreviate(others), ", "))
}

func pathExists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// files returns the data files that --from names. If it names a store or is absent, it returns nil and sets r.From.
func (r *restoreRun) files(ctx context.Context, group string, pointInTime bool) (*tempserver.Input, error) {
	if len(r.Inputs) == 0 {
		return nil, nil
	}
	paths := expandWildcards(r.Inputs)
	for _, path := range paths {
		switch isStore := r.isStore(path, group); {
		case isStore && len(paths) > 1:
			return nil, admin.Usagef("--from can be repeated only for data files; a restore reads one store")
		case isStore:
			r.From = path
			return nil, nil
		case path == tempserver.Stdin && r.StdinIsTerminal:
			return nil, admin.Usagef("--from - reads the data from standard input, which is a terminal; pipe a file in")
		}
		r.stdinIsData = r.stdinIsData || isStdin(r.Stdin, path)
	}
	files, err := tempserver.Find(ctx, paths, tempserver.FindOptions{Stdin: r.Stdin, PreferAOF: pointInTime})
	if errors.Is(err, tempserver.ErrNoData) && len(paths) == 1 {
		if stat, statErr := os.Stat(paths[0]); statErr == nil && stat.IsDir() { // a store without backups, or not mounted
			r.From = paths[0]
			return nil, nil
		}
		return nil, fmt.Errorf("%w; if it is a copy of a backup store, unpack it and pass the directory", err)
	}
	if err == nil && (r.Of != "" || r.ID != "") {
		files.Close()
		return nil, admin.Usagef("%s: --of and --backup apply only to a backup store, not to data files", inputsName(r.Inputs))
	}
	return files, err
}

// expandWildcards expands the patterns that the shell left alone, as in --from=*.rdb, and drops repeated paths.
func expandWildcards(inputs []string) (paths []string) {
	for _, input := range inputs {
		matches, _ := filepath.Glob(input) // a malformed pattern is an ordinary name
		if len(matches) == 0 || pathExists(input) {
			matches = []string{input}
		}
		for _, path := range matches {
			if !slices.Contains(paths, path) {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

func (r *restoreRun) isStore(path, group string) bool {
	if path == "" || strings.Contains(path, "://") || strings.Contains(path, ":") && !pathExists(path) {
		return true
	}
	name, _ := r.s.Target.FleetName() // the next step reports the error
	name = cmp.Or(r.otherFleet, name)
	own, _ := fs.Glob(os.DirFS(path), name+"/"+group+"/backups")
	others, _ := fs.Glob(os.DirFS(path), "*/*/backups/*/manifest.json")
	return len(own)+len(others) > 0
}

func isStdin(in io.Reader, path string) bool {
	stdin, isFile := in.(*os.File)
	if path == tempserver.Stdin || !isFile {
		return path == tempserver.Stdin
	}
	a, errA := stdin.Stat()
	b, errB := os.Stat(path)
	return errA == nil && errB == nil && os.SameFile(a, b)
}

// inputsName names the inputs in the output and in the event log.
func inputsName(inputs []string) string {
	switch {
	case len(inputs) > 1:
		return fmt.Sprintf("%s and %d more", inputsName(inputs[:1]), len(inputs)-1)
	case inputs[0] == tempserver.Stdin:
		return "standard input"
	}
	return inputs[0]
}
