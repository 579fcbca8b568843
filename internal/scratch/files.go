package scratch

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/rdb"
)

// ErrNoData: a path is no RDB file, no append-only file and no folder with such files. It can be a store.
var ErrNoData = errors.New("no RDB file and no append-only files")

// Files are data files as an engine left them. They are only read.
type Files struct {
	// Base is an RDB file or an append-only file. It is empty where there are only increments.
	Base       string
	Increments []string
}

// FindFiles takes an RDB file, an append-only file, an append-only folder or its manifest, or a server's folder that has
// one of these. Of a server's folder it takes what the engine does: the append-only files before the RDB file.
func FindFiles(path string) (Files, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return Files{}, err
	}
	stat, err := os.Stat(path)
	switch {
	case err != nil:
		return Files{}, err
	case stat.IsDir():
		return findIn(path)
	case !stat.Mode().IsRegular():
		return Files{}, fmt.Errorf("%s is no regular file, and is read more than once: save it to a file first", path)
	case strings.HasSuffix(path, ".manifest"):
		return listedBy(path)
	case strings.HasSuffix(path, ".incr.aof"):
		return Files{}, fmt.Errorf("%s holds only the writes since a snapshot, and not the data: name its folder", path)
	}
	return Files{Base: path}, checkHead(path)
}

func findIn(dir string) (Files, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return Files{}, err
	}
	ending := func(suffixes ...string) (found []string) {
		for _, e := range entries {
			if !e.IsDir() && !strings.HasPrefix(e.Name(), "temp-") && slices.ContainsFunc(suffixes, func(s string) bool { return strings.HasSuffix(e.Name(), s) }) {
				found = append(found, e.Name())
			}
		}
		return found
	}
	found := ending(".manifest")
	if loose := ending(".incr.aof", ".base.aof", ".base.rdb"); len(found) == 0 && len(loose) > 0 {
		return Files{}, fmt.Errorf("%s has files of an append-only folder (%s) and no manifest, which alone says which of them count and in what order: "+
			"copy the folder again with its *.manifest, or name the base file to get the data without the writes since", dir, strings.Join(loose, ", "))
	}
	if len(found) == 0 {
		inner, err := findIn(filepath.Join(dir, rdb.DefaultNames().AOFDir))
		if !errors.Is(err, os.ErrNotExist) && !errors.Is(err, ErrNoData) {
			return inner, err
		}
		if found = ending(".aof"); len(found) == 0 {
			found = ending(".rdb")
		}
	}
	switch len(found) {
	case 0:
		return Files{}, fmt.Errorf("%s has %w", dir, ErrNoData)
	case 1:
		return FindFiles(filepath.Join(dir, found[0]))
	}
	return Files{}, fmt.Errorf("%s has several data files (%s): name one", dir, strings.Join(found, ", "))
}

func listedBy(manifest string) (f Files, err error) {
	if f.Base, f.Increments, err = rdb.Listed(manifest); err != nil {
		return f, err
	}
	if len(f.all()) == 0 {
		return f, fmt.Errorf("%s names no file to load", manifest)
	}
	for _, path := range f.all() {
		if _, err := os.Stat(path); err != nil {
			return f, fmt.Errorf("%s names a file that cannot be read: %w; copy the folder again while its server rewrites nothing", manifest, err)
		}
	}
	if strings.HasSuffix(f.Base, ".rdb") {
		err = checkHead(f.Base)
	}
	return f, err
}

func (f Files) all() []string {
	if f.Base == "" {
		return f.Increments
	}
	return append([]string{f.Base}, f.Increments...)
}

// checkHead refuses what the engine would load as no data at all, and names the usual slip.
func checkHead(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	head := make([]byte, 6)
	n, _ := io.ReadFull(file, head)
	begins := func(with ...string) bool {
		return slices.ContainsFunc(with, func(s string) bool { return bytes.HasPrefix(head, []byte(s)) })
	}
	switch {
	case n == 0:
		return fmt.Errorf("%w: %s is empty", ErrRefused, path)
	case begins("\x1f\x8b", "\x28\xb5\x2f\xfd", "\xfd7zXZ", "BZh", "PK"):
		return fmt.Errorf("%w: %s is compressed; unpack it first", ErrRefused, path)
	case !begins("REDIS", "VALKEY", "*", stampMark):
		return fmt.Errorf("%w: %s is neither an RDB file nor an append-only file", ErrRefused, path)
	}
	return nil
}

// headOf is zero for a file that is no snapshot, or is damaged there: it is for the engine to say so.
func headOf(path string) rdb.Aux {
	path, _ = filepath.EvalSymlinks(path)
	head, _ := rdb.ReadAux(path)
	return head
}

// Written is when the files were last written to, as far as that can be told.
func (f Files) Written() (last time.Time) {
	if head := headOf(f.Base); len(f.Increments) == 0 && !strings.HasSuffix(f.Base, ".aof") && !head.Created.IsZero() {
		return head.Created
	}
	for _, path := range f.all() {
		if stat, err := os.Stat(path); err == nil && stat.ModTime().After(last) {
			last = stat.ModTime()
		}
	}
	return last
}

func (f *Folder) manifest() string {
	names := rdb.DefaultNames()
	return filepath.Join(f.Path, names.AOFDir, names.AOF+".manifest")
}

// Put lays files into the folder, with the writes before the second to; with all of them where that is zero. Only a
// file that is cut is copied.
func (f *Folder) Put(files Files, to time.Time) error {
	last, length := len(files.Increments)-1, int64(-1)
	if !to.IsZero() {
		var err error
		if last, length, err = files.cutAt(to); err != nil {
			return err
		}
	}
	dir := filepath.Dir(f.manifest())
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	var manifest strings.Builder
	// The files keep their names, since the engine's complaints have them.
	list := func(path string, seq int, kind string) string {
		fmt.Fprintf(&manifest, "file %q seq %d type %s\n", filepath.Base(path), seq, kind)
		return filepath.Join(dir, filepath.Base(path))
	}
	var err error
	if files.Base != "" {
		err = os.Symlink(files.Base, list(files.Base, 1, "b"))
	}
	for i, path := range files.Increments[:last+1] {
		if i == last && length >= 0 {
			err = errors.Join(err, f.copyOf(path, list(path, i+1, "i"), length))
		} else {
			err = errors.Join(err, os.Symlink(path, list(path, i+1, "i")))
		}
	}
	// The engine opens the last one for writing, which must not be somebody's own.
	err = errors.Join(err, os.WriteFile(list("scratch.incr.aof", last+2, "i"), nil, 0o600))
	return errors.Join(err, os.WriteFile(f.manifest(), []byte(manifest.String()), 0o600))
}

func (f *Folder) copyOf(from, to string, length int64) error {
	if err := f.Fits(length); err != nil {
		return err
	}
	out, err := os.Create(to)
	if err != nil {
		return err
	}
	return errors.Join(reading(from, func(in io.Reader) error {
		_, err := io.CopyN(out, in, length)
		return err
	}), out.Close())
}

// flatten makes the one file that an engine before 7.0 loads, which knows no time stamps either.
func (f *Folder) flatten(base string, increments []string) error {
	var size int64
	for _, path := range (Files{base, increments}).all() {
		if stat, err := os.Stat(path); err == nil {
			size += stat.Size()
		}
	}
	if err := f.Fits(size); err != nil {
		return err
	}
	out, err := os.Create(filepath.Join(f.Path, rdb.DefaultNames().AOF))
	if err != nil {
		return err
	}
	if base != "" {
		err = reading(base, func(in io.Reader) error {
			_, err := io.Copy(out, in)
			return err
		})
	}
	for _, path := range increments {
		err = errors.Join(err, reading(path, func(in io.Reader) error { return withoutStamps(out, in) }))
	}
	return errors.Join(err, out.Close())
}

func reading(path string, read func(io.Reader) error) error {
	in, err := os.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()
	if err := read(in); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}
