package rdb

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// ErrTruncated means the snapshot is incomplete. Diagnosis is left to the engine.
var ErrTruncated = errors.New("the RDB file has no header or no end marker")

// Begin makes the next start with AOF on load the newest data if the engine would otherwise ignore
// it. The snapshot becomes the base of the AOF, as after the engine's first rewrite. The data is in
// a loadable file at all times, and no rewrite is needed after the start.
//
// Begin removes no files. Superseded files become the manifest's history, which the engine deletes
// after loading. New files get the mtime now. The server must be stopped, and be Valkey or Redis
// 7.0 or later. An interrupted call can be repeated.
//
// See the Files methods for aofWasOff and aofIsEmpty. The returned mark is for Void, and is empty
// if no snapshot was used.
func Begin(dir string, names Names, aofWasOff, aofIsEmpty bool, now time.Time) (mark string, err error) {
	f, err := Inspect(dir, names)
	if err != nil {
		return "", err
	}
	if aofWasOff {
		f.AOFWasOff(true)
	}
	if aofIsEmpty {
		f.AOFIsEmpty()
	}
	if !f.IgnoresNewest() {
		return "", nil
	}
	aofDir := filepath.Join(dir, names.AOFDir)
	snapshot := f.next == nil
	if snapshot {
		if !f.rdbComplete {
			return "", fmt.Errorf("%s: %w", filepath.Join(dir, names.RDB), ErrTruncated)
		}
		if err := f.linkSnapshotAsBase(dir, names, now); err != nil {
			return "", err
		}
	}
	listed, err := readManifest(filepath.Join(aofDir, names.AOF+".manifest"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	path := filepath.Join(aofDir, names.AOF+".manifest")
	if err := safefile.Write(path, manifestOf(f.next, listed), 0o600); err != nil {
		return "", err
	}
	if err := safefile.SetModTime(path, now); err != nil {
		return "", err
	}
	// Rename the obsolete temp file. In a copy of the directory, with new mtimes, it would make the
	// AOF look older than the snapshot again.
	temp := "temp-" + names.AOF + ".incr"
	if err := safefile.Rename(filepath.Join(aofDir, temp), temp+".before"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	if !snapshot {
		return "", nil
	}
	return fingerprint(dir, names), nil
}

// fingerprint fingerprints the snapshot and manifest in dir.
func fingerprint(dir string, names Names) string {
	var marks []string
	for _, path := range []string{filepath.Join(dir, names.RDB), filepath.Join(dir, names.AOFDir, names.AOF+".manifest")} {
		mark := "none"
		if info, err := os.Stat(path); err == nil {
			mark = fmt.Sprintf("%d-%d", info.ModTime().UnixNano(), info.Size())
		}
		marks = append(marks, mark)
	}
	return strings.Join(marks, " ")
}

// Void reports whether the snapshot was removed or replaced after Begin returned mark, and before a
// server loaded the resulting AOF. The AOF must then be moved aside, or the engine would load the
// old snapshot.
func (f Files) Void(dir string, names Names, mark string) bool {
	was, manifest, begun := strings.Cut(mark, " ")
	is, same, _ := strings.Cut(fingerprint(dir, names), " ")
	return begun && manifest == same && was != is && !f.aof.grown
}

// WithoutAOF returns f as if there were no AOF.
func (f Files) WithoutAOF() Files {
	return Files{RDB: f.RDB, Aux: f.Aux, RDBTime: f.RDBTime, rdbChanged: f.rdbChanged, rdbComplete: f.rdbComplete}
}

// linkSnapshotAsBase hard-links the RDB file as a base with an empty increment. The increment is created
// first, because Inspect needs both to resume after an interruption.
func (f *Files) linkSnapshotAsBase(dir string, names Names, now time.Time) error {
	aofDir := filepath.Join(dir, names.AOFDir)
	if err := safefile.Mkdir(aofDir, 0o700); err != nil {
		return err
	}
	seq := max(f.aof.base, f.aof.incr)
	for _, p := range f.aof.loose {
		seq = max(seq, p.seq)
	}
	seq++
	base := aofPart{name: fmt.Sprintf("%s.%d.base.rdb", names.AOF, seq), seq: seq, base: true}
	incr := aofPart{name: fmt.Sprintf("%s.%d.incr.aof", names.AOF, seq), seq: seq}
	if err := safefile.Write(filepath.Join(aofDir, incr.name), nil, 0o600); err != nil {
		return err
	}
	if err := safefile.SetModTime(filepath.Join(aofDir, incr.name), now); err != nil {
		return err
	}
	if err := safefile.Link(filepath.Join(dir, names.RDB), filepath.Join(aofDir, base.name)); err != nil {
		return err
	}
	f.next = []aofPart{base, incr}
	return nil
}

// manifestOf renders a manifest in the engine's order: base, history, increment.
func manifestOf(next []aofPart, listed []manifestEntry) []byte {
	var b strings.Builder
	line := func(name string, seq int64, kind string) {
		fmt.Fprintf(&b, "file %s seq %d type %s\n", name, seq, kind)
	}
	line(next[0].name, next[0].seq, "b")
	for _, e := range listed {
		line(e.name, e.seq, "h")
	}
	line(next[1].name, next[1].seq, "i")
	return []byte(b.String())
}
