// Package kept preserves a server's data files as hard links before a sync replaces them. Hold
// makes the pending set while the outcome is unknown, Keep or Discard settles it, and Prune limits
// the sets. A set has the layout of a data directory, so this loads it into a new Sentinel group,
// whether it has an AOF or only a snapshot, and also if it is one shard of a cluster:
//
//	redfleet restore NEW-GROUP --from DIR/kept/20261231T120317Z --nodes n1,n2,n3
//
// The agent is root and the directory belongs to the instance user, so symbolic links are not
// followed, and everything created belongs to that user.
//
// Adding or removing a link changes a file's ctime, from which rdb.Files recognizes a snapshot that
// an operator put in place, and the agent does not chown a file with two links. Call Hold for a
// stopped server only after its files have been prepared for the start.
package kept

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/format/rdb"
)

const (
	keptDir    = "kept"
	pending    = "pending"
	noteFile   = "note"
	nameLayout = "20060102T150405Z"
	// precautionFile marks a set that is not known to have lost writes. If the disk is too full for it, the set is
	// only kept longer.
	precautionFile = "precaution"
	// tempPrefix marks a set that is being created or removed.
	tempPrefix = ".temp-"
	// holdAttempts covers a rewrite, which replaces the manifest up to three times.
	holdAttempts = 5
)

var errRewritten = errors.New("the AOF manifest changed while its files were being linked")

// Hold atomically creates the pending set from the data files in dir and the note. It does nothing
// if there is a pending set. An AOF file continues to grow in the set while the server appends to it.
func Hold(dir string, note []byte) error {
	if _, found := Pending(dir); found {
		return nil
	}
	return create(dir, note, func(root *os.Root, temp string) error { return rename(root, temp, pending) })
}

// Preserve keeps the data files in dir as a precaution, and returns the path of the set. A pending set is left alone.
func Preserve(dir string, now time.Time) (path string, err error) {
	err = create(dir, nil, func(root *os.Root, temp string) error {
		name, err := nextName(root, now)
		if err != nil {
			return err
		}
		path = filepath.Join(dir, keptDir, name)
		return errors.Join(write(root, filepath.Join(temp, precautionFile), nil), rename(root, temp, name))
	})
	return path, err
}

// create fills a temporary set with the data files in dir and the note, and passes it to finish.
func create(dir string, note []byte, finish func(root *os.Root, temp string) error) error {
	root, err := openRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	if err := mkdir(root, keptDir); err != nil {
		return err
	}
	for range holdAttempts {
		temp := filepath.Join(keptDir, tempPrefix+rand.Text())
		if err = fill(root, temp, note); err == nil {
			return finish(root, temp)
		}
		if err = errors.Join(err, root.RemoveAll(temp)); !errors.Is(err, errRewritten) {
			break
		}
	}
	return fmt.Errorf("keeping the data files of %s: %w", dir, err)
}

// fill creates a set. The engine deletes an AOF file only after replacing the manifest, so an
// unchanged manifest means that all the files it lists were linked.
func fill(root *os.Root, set string, note []byte) error {
	names := rdb.DefaultNames()
	manifest := filepath.Join(names.AOFDir, names.AOF+".manifest")
	before, err := read(root, manifest)
	if ignoreMissing(err) != nil {
		return err
	}
	files, err := dataFiles(root, ".")
	if err != nil {
		return err
	}
	if err := mkdir(root, set); err != nil {
		return err
	}
	for _, f := range files {
		to := filepath.Join(set, f.path)
		if err := mkdir(root, filepath.Dir(to)); err != nil {
			return err
		}
		if f.path == manifest {
			err = write(root, to, before)
		} else {
			err = ignoreMissing(root.Link(f.path, to))
		}
		if err != nil {
			return err
		}
	}
	if after, err := read(root, manifest); ignoreMissing(err) != nil || !bytes.Equal(before, after) {
		return errors.Join(errRewritten, err)
	}
	return errors.Join(write(root, filepath.Join(set, noteFile), note),
		ignoreMissing(syncDir(root, filepath.Join(set, names.AOFDir))), syncDir(root, set))
}

// Pending returns the note of the pending set. The note is nil if it cannot be read.
func Pending(dir string) (note []byte, found bool) {
	_ = withSets(dir, func(root *os.Root) error {
		set := filepath.Join(keptDir, pending)
		if found = checkDir(root, set) == nil; found {
			note, _ = read(root, filepath.Join(set, noteFile))
		}
		return nil
	})
	return note, found
}

// Discard removes the pending set, if there is one.
func Discard(dir string) error {
	return withSets(dir, func(root *os.Root) error { return remove(root, pending) })
}

// Keep names the pending set after now and returns its path. It returns "" if there is no pending
// set, or if the set has no data files, in which case it is removed.
func Keep(dir string, now time.Time) (path string, err error) {
	err = withSets(dir, func(root *os.Root) error {
		from := filepath.Join(keptDir, pending)
		if files, err := dataFiles(root, from); err != nil {
			return err
		} else if len(files) == 0 {
			return remove(root, pending)
		}
		name, err := nextName(root, now)
		if err != nil {
			return err
		}
		if err = rename(root, from, name); err == nil {
			path = filepath.Join(dir, keptDir, name)
		}
		return err
	})
	return path, err
}

// nextName returns the name of a new set, which sorts last even if the clock was set back.
func nextName(root *os.Root, now time.Time) (string, error) {
	entries, err := fs.ReadDir(root.FS(), keptDir)
	for _, e := range entries {
		if at, err := time.Parse(nameLayout, e.Name()); err == nil && now.Before(at.Add(time.Second)) {
			now = at.Add(time.Second)
		}
	}
	return now.UTC().Format(nameLayout), err
}

// KeepAsPrecaution is like Keep, for files that are not known to have lost writes. Prune deletes such a set first.
func KeepAsPrecaution(dir string, now time.Time) (path string, err error) {
	if path, err = Keep(dir, now); path != "" {
		_ = withSets(dir, func(root *os.Root) error {
			return write(root, filepath.Join(keptDir, filepath.Base(path), precautionFile), nil)
		})
	}
	return path, err
}

// Advice explains in one line how to restore the set at path.
func Advice(path string) string {
	return "to load them into a new group, run on this node: " + RestoreCommand(path)
}

// RestoreCommand returns the command that loads the files in path into a new group.
func RestoreCommand(path string) string {
	return "redfleet restore NEW-GROUP --from " + escape.Shell(path) + " --nodes NODES"
}
