package restore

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
	"time"

	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/data/tempserver"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
)

// Exported describes the files that Export wrote.
type Exported struct {
	Backup string         `json:"backup"`
	At     time.Time      `json:"at"`
	Files  []ExportedFile `json:"files"`
	// Partial describes a restore or import that was still filling the group at that time.
	Partial string `json:"partial,omitempty"`
	// Warnings lists newer data that is not used, and key counts that differ from the master's.
	Warnings []string `json:"warnings,omitempty"`
}

// ExportedFile is the RDB file of one shard, and the engine that wrote it. Keys includes those that have expired since.
type ExportedFile struct {
	Path    string      `json:"path"`
	Slots   fleet.Slots `json:"slots"`
	Keys    int64       `json:"keys"`
	Size    int64       `json:"size"`
	Engine  string      `json:"engine"`
	Version string      `json:"version"`
}

// Export writes what Repo.Find returned into dir, as one unencrypted RDB file for each shard. It refuses a directory that
// has RDB files. The files get their names when all are complete, and none is left after an error.
func Export(ctx context.Context, repo *backup.Repo, found backup.Found, dir string, o Options) (_ Exported, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return Exported{}, err
	}
	// Even files of other names are refused: a restore would take them for more shards.
	if there, _ := fs.Glob(os.DirFS(dir), "*.rdb"); len(there) > 0 {
		return Exported{}, fmt.Errorf("%s already exists; specify a directory without RDB files", filepath.Join(dir, there[0]))
	}
	var written []string
	defer func() {
		for i := 0; err != nil && i < len(written); i++ {
			_ = os.Remove(written[i]) // the first error is the one to report
		}
	}()
	shards := found.Manifest.Shards
	e, source := Exported{Backup: found.Manifest.ID, At: found.At, Warnings: found.Warnings}, OfBackup(repo, found)
	for i, shard := range shards {
		temp, err := os.CreateTemp(dir, ".export-*.partial")
		if err != nil {
			return Exported{}, err
		}
		written = append(written, temp.Name())
		if err := cmp.Or(e.addShard(ctx, source, i, shard, temp, o), temp.Sync(), temp.Close()); err != nil {
			return Exported{}, err
		}
	}
	for i := range shards {
		path := filepath.Join(dir, exportName(i, len(shards)))
		claim, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL, 0o600) //nolint:gosec // the operator names the directory
		if err != nil {
			return Exported{}, err
		}
		written, e.Files[i].Path = append(written, path), path
		if err := cmp.Or(claim.Close(), os.Rename(written[i], path)); err != nil {
			return Exported{}, err
		}
	}
	return e, nil
}

// exportName returns a shard's file name. A single shard gets the server's default.
func exportName(shard, shards int) string {
	if shards == 1 {
		return rdb.DefaultNames().RDB
	}
	return fmt.Sprintf("shard-%03d.rdb", shard+1)
}

// addShard writes the file of a shard.
func (e *Exported) addShard(ctx context.Context, source Source, i int, shard backup.Shard, to *os.File, o Options) error {
	l, err := source.loadShard(ctx, i, shard, o, to)
	if err != nil {
		return err
	}
	defer l.close()
	partial, err := l.Marked(ctx)
	if err != nil {
		return err
	}
	o.report("writing"+source.partSuffix(i), 0)
	if err := l.server.Save(ctx, to); err != nil {
		return err
	}
	stat, err := to.Stat()
	if err != nil {
		return err
	}
	e.Partial, e.Warnings = cmp.Or(e.Partial, partial), slices.Concat(e.Warnings, l.warnings())
	e.Files = append(e.Files, ExportedFile{Slots: shard.Slots, Keys: l.count.Keys, Size: stat.Size(),
		Engine: l.server.Engine.Name, Version: l.server.Engine.Version.String()})
	return nil
}

// loadShard loads a shard of a backup with the installed engine that is closest to the one that wrote it. If export
// is not nil and both have the same format, the keys that no later command names are written to it instead, if possible.
func (s Source) loadShard(ctx context.Context, i int, shard backup.Shard, o Options, export *os.File) (*loadedPart, error) {
	writer := shard.Engine + " " + shard.Version
	engines, err := o.engines(ctx, writer)
	if err != nil {
		return nil, err
	}
	if put := s.parts[i].put; export != nil && distance(engines[0], writer) == same {
		s.parts = slices.Clone(s.parts)
		s.parts[i].put = func(ctx context.Context, dir *tempserver.Dir) error {
			if err := put(ctx, dir); err != nil {
				return err
			}
			o.report("writing"+s.partSuffix(i), 0)
			if dir.StartExtract(ctx, export) == nil {
				return nil
			}
			_, err := export.Seek(0, io.SeekStart)
			return cmp.Or(context.Cause(ctx), err, export.Truncate(0))
		}
	}
	l, err := s.load(ctx, i, engines, o, func(*loadedPart) error { return nil })
	if errors.Is(err, keycopy.ErrNewer) {
		err = fmt.Errorf("%w; install %s on this host", err, writer)
	}
	return l, err
}
