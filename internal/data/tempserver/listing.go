package tempserver

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/format/rdb"
)

// listing has the names of the entries of a directory that can hold data.
type listing struct {
	// aofs are manifests, single AOF files and AOF directories. The default AOF directory comes first.
	aofs      []string
	snapshots []string
	// nested are archives and other directories.
	nested []string
	// copies are named after another entry, such as dump.rdb.bak.
	copies []string
	// parts are files of an AOF directory whose manifest is missing.
	parts []string
	// others are directories without data files.
	others []string
}

func (l listing) all() []string { return slices.Concat(l.aofs, l.snapshots, l.nested) }

// ofOneServer reports whether the entries are alternatives to each other, and not shards.
func (l listing) ofOneServer() bool {
	names := rdb.DefaultNames()
	hasDefaultAOF := slices.Contains(l.aofs, names.AOFDir) || slices.Contains(l.aofs, names.AOF)
	return hasDefaultAOF || len(l.snapshots) == 1 && (len(l.aofs) == 1 || len(l.aofs) == 0 && l.snapshots[0] == names.RDB)
}

func listDirectory(dir location) (l listing, _ error) {
	entries, err := os.ReadDir(dir.path)
	if err != nil {
		return l, err
	}
	var manifests []string
	for _, e := range entries { // sorted by name, so a copy follows its original
		name := e.Name()
		if strings.HasPrefix(name, ".") || strings.HasPrefix(name, "temp-") || name == "lost+found" || name == "__MACOSX" {
			continue
		}
		if strings.HasSuffix(name, ".manifest") && !e.IsDir() {
			manifests = append(manifests, name)
			continue
		}
		list := l.listFor(dir.child(name))
		isOriginal := func(other string) bool { return strings.HasPrefix(name, other+".") || name == other+"~" }
		switch {
		case list == nil:
		case list == &l.others:
			l.others = append(l.others, name)
		case slices.ContainsFunc(l.all(), isOriginal) && list != &l.parts && filepath.Ext(name) != ".rdb":
			l.copies = append(l.copies, name)
		case name == rdb.DefaultNames().AOFDir:
			l.aofs = slices.Insert(l.aofs, 0, name)
		default:
			*list = append(*list, name)
		}
	}
	if len(manifests) > 0 { // an upgrade to Redis 7 moves the old AOF file here under its old name
		l.aofs, l.parts = manifests, nil
	}
	return l, nil
}

// listFor returns the list that an entry belongs in, or nil if it holds no data. An entry that cannot be read is
// listed, so that it is reported and not skipped.
func (l *listing) listFor(entry location) *[]string {
	stat, err := os.Stat(entry.path)
	name := plainName(entry.path)
	switch {
	case err == nil && stat.IsDir():
		return l.listForDirectory(entry)
	case aofPart.MatchString(name):
		return &l.parts
	case strings.HasSuffix(name, ".aof"):
		return &l.aofs
	case strings.HasSuffix(name, ".rdb"):
		return &l.snapshots
	case errors.Is(err, fs.ErrNotExist) || err == nil && !stat.Mode().IsRegular():
		return nil
	}
	switch format := innerFormat(entry.path); {
	case format == formatRDB:
		return &l.snapshots
	case format.packed() || strings.HasSuffix(name, ".tar") || strings.HasSuffix(name, ".zip"),
		isDamagedArchive(entry.path):
		return &l.nested
	}
	return nil
}

// isDamagedArchive reports whether a file has the name of a compressed one, and cannot be decompressed.
func isDamagedArchive(path string) bool {
	if !compressionSuffix.MatchString(path) {
		return false
	}
	outer, err := formatOfFile(path)
	return err != nil || !outer.packed() || withFile(path, func(in io.Reader) error {
		return decompress(in, func(io.Reader, format) error { return nil })
	}) != nil
}

func (l *listing) listForDirectory(dir location) *[]string {
	if dir.depth > maxDepth {
		return nil
	}
	inner, err := listDirectory(dir)
	isManifest := func(name string) bool { return strings.HasSuffix(name, ".manifest") }
	switch {
	case len(inner.parts) > 0, slices.ContainsFunc(inner.aofs, isManifest):
		return &l.aofs
	case err != nil, len(inner.all()) > 0:
		return &l.nested
	}
	return &l.others
}
