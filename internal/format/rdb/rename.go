package rdb

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// OrDefault returns n with the engine's defaults for the names that are empty.
func (n Names) OrDefault() Names {
	d := DefaultNames()
	return Names{RDB: cmp.Or(n.RDB, d.RDB), AOFDir: cmp.Or(n.AOFDir, d.AOFDir), AOF: cmp.Or(n.AOF, d.AOF)}
}

// Entries returns the names of the directory entries that hold a server's data.
func (n Names) Entries() []string { return []string{n.RDB, n.AOF, n.AOFDir} }

// Valid reports whether all names are those of entries in the data directory.
func (n Names) Valid() bool {
	return !slices.ContainsFunc(n.Entries(), func(name string) bool { return name != filepath.Base(name) || name == "." || name == ".." })
}

// AOFFiles returns the entries of an AOF directory that belong to the appendfilename name, with the manifest last. It also
// reports whether there are other entries, as when servers share the directory.
func AOFFiles(aofDir, name string) (own []string, others bool, _ error) {
	entries, err := os.ReadDir(aofDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, false, nil
	}
	manifest := name + ".manifest"
	listed, _ := readManifest(filepath.Join(aofDir, manifest)) // without one, the names decide
	var last []string
	for _, e := range entries {
		_, isPart := partOf(e.Name(), name)
		switch {
		case e.Name() == manifest:
			last = []string{manifest}
		case isPart, namedBy(listed, e.Name()),
			slices.Contains([]string{name, "temp-" + manifest, "temp-" + name + ".incr"}, e.Name()):
			own = append(own, e.Name())
		default:
			others = true
		}
	}
	return append(own, last...), others, err
}

// RenameAOF gives the default names to the files in a stopped server's AOF directory that were written with the
// appendfilename old. It can be repeated after an interruption, because the old manifest is deleted last.
func RenameAOF(aofDir, old string) error {
	name := DefaultNames().AOF
	manifest := filepath.Join(aofDir, old+".manifest")
	listed, err := readManifest(manifest)
	if old == name || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var text strings.Builder
	for _, e := range listed {
		renamed := name + strings.TrimPrefix(e.name, old)
		if err := safefile.Rename(filepath.Join(aofDir, e.name), renamed); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		fmt.Fprintf(&text, "file %s seq %d type %s\n", redisconf.Join(renamed), e.seq, e.kind)
	}
	written, err := os.Lstat(manifest)
	if err != nil {
		return err
	}
	next := filepath.Join(aofDir, name+".manifest")
	// The manifest's time is compared with the snapshot's.
	if err := cmp.Or(safefile.Write(next, []byte(text.String()), 0o600), safefile.SetModTime(next, written.ModTime())); err != nil {
		return err
	}
	return os.Remove(manifest)
}
