package rdb

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// appendOnly describes an AOF: the directory of Redis 7.0 and later, or the older single file,
// which 7.0 migrates on first start.
type appendOnly struct {
	// written is the manifest's mtime, or zero.
	written time.Time
	// base and incr are the manifest's highest sequence numbers.
	base, incr int64
	// begun and changed are the newest mtime and ctime of the AOF's files, including empty ones.
	begun, changed time.Time
	// memory is the server's used memory when it wrote the base, and created the time in the base's header.
	memory  int64
	created time.Time
	// size is that of the files that the engine would load, without padding.
	size int64
	// increments is the part of size that is not in the base, and baseTime the base's mtime.
	increments int64
	baseTime   time.Time
	// padded is a file that ends in zeros, and unpadded its length without them. See TrimPadding.
	padded   string
	unpadded int64
	// last is the file that was last appended to, and lastSize its length without padding.
	last     string
	lastSize int64
	// grown means a listed increment is not empty.
	grown bool
	// loose holds the files that the manifest does not list.
	loose []aofPart
	// temp receives writes during the first rewrite after AOF is enabled, and after each full sync.
	// Until that finishes, the manifest is missing or lists the old files.
	temp fs.FileInfo
	// single marks the pre-7.0 layout. temp is then an unfinished rewrite, and the writes made
	// during it are lost.
	single bool
	// used means one of the files is not empty. Before 7.0, enabling AOF first creates an empty file.
	used bool
	// older means a pre-7.0 file is newer than the manifest's files, and takes precedence.
	older bool
	// foreign means only Valkey can read the AOF.
	foreign bool
	// These are set if the base stands in for an AOF (see ReplaceAOF): when it replaced that AOF, the AOF's size, and by
	// how much that exceeds the size of the base.
	replayed              time.Time
	originSize, uncounted int64
}

// inspectAOF examines the AOF as the engine does at startup.
func (f *Files) inspectAOF(dir string, names Names) error {
	aofDir := filepath.Join(dir, names.AOFDir)
	parts, temp, err := partsOf(aofDir, names)
	if err != nil {
		return err
	}
	f.aof.temp = temp
	manifest := filepath.Join(aofDir, names.AOF+".manifest")
	listed, err := readManifest(manifest)
	switch {
	case errors.Is(err, errManifest):
		f.AOF, f.AOFExists, f.badManifest = true, true, true
		f.addProblem(err)
		return nil
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	default:
		info, err := os.Stat(manifest)
		if err != nil {
			return err
		}
		f.AOFExists, f.aof.written = true, info.ModTime()
	}
	if err := f.inspectListed(dir, names, listed); err != nil {
		return err
	}
	for _, p := range parts {
		if !namedBy(listed, p.name) {
			f.aof.loose = append(f.aof.loose, p)
		}
	}
	return f.inspectLoose(aofDir)
}

// inspectListed examines the manifest's files. If it lists none, or only a pre-7.0 file that has
// not been moved yet, that single file is the AOF.
func (f *Files) inspectListed(dir string, names Names, listed []manifestEntry) error {
	aofDir, named := filepath.Join(dir, names.AOFDir), 0
	for _, e := range listed {
		if e.kind == "h" {
			continue
		}
		named++
		if e.kind == "b" {
			f.aof.base = e.seq
		} else {
			f.aof.incr = max(f.aof.incr, e.seq)
		}
		err := f.inspectOne(filepath.Join(aofDir, e.name))
		if errors.Is(err, fs.ErrNotExist) && e.name == names.AOF && len(listed) == 1 {
			named = 0
		} else if errors.Is(err, fs.ErrNotExist) {
			f.AOF, f.missing = true, true
			f.addProblem(fmt.Errorf("%s: listed in the AOF manifest but missing", e.name))
		} else if err != nil {
			return err
		}
	}
	if named > 0 {
		return f.inspectOlder(filepath.Join(dir, names.AOF))
	}
	err := f.inspectOne(filepath.Join(dir, names.AOF))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	f.AOFExists, f.aof.single = true, true
	if err != nil {
		return err
	}
	f.aof.temp, err = newestRewrite(dir)
	return err
}

// inspectOlder looks for the AOF of an engine before 7.0 that ran since the manifest was written.
func (f *Files) inspectOlder(path string) error {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	holds, aux, err := holdsData(path, info)
	if err != nil || !holds || info.ModTime().Sub(f.aof.begun) < putMargin {
		return err
	}
	f.aof.older, f.aof.single, f.aof.used, f.AOF = true, true, true, true
	f.aof.memory, f.aof.foreign, f.aof.grown = 0, aux.Foreign(), true
	f.aof.size, f.aof.created = info.Size(), aux.Created
	f.aof.begun, f.aof.changed, f.AOFTime = info.ModTime(), changeTime(info), info.ModTime()
	f.aof.temp, err = newestRewrite(filepath.Dir(path))
	return err
}

// newestRewrite returns the newest file left by an interrupted pre-7.0 rewrite, or nil.
func newestRewrite(dir string) (newest fs.FileInfo, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), "temp-rewriteaof-") {
			continue
		}
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue // the rewrite process outlived the server and renamed it
		}
		if err != nil {
			return nil, err
		}
		if newest == nil || info.ModTime().After(newest.ModTime()) {
			newest = info
		}
	}
	return newest, nil
}

// inspectOne examines one AOF file. An empty file or a keyless RDB base does not count as data.
func (f *Files) inspectOne(path string) error {
	info, err := os.Stat(path)
	if err != nil || f.inspectOrigin(path, info) {
		return err
	}
	f.aof.used = f.aof.used || info.Size() > 0
	f.aof.grown = f.aof.grown || info.Size() > 0 && strings.HasSuffix(path, ".incr.aof")
	f.aof.begun = later(f.aof.begun, info.ModTime())
	f.aof.changed = later(f.aof.changed, changeTime(info))
	holds, aux, err := holdsData(path, info)
	size := unpaddedSize(path, info.Size())
	if size < info.Size() {
		f.aof.padded, f.aof.unpadded = path, size
	}
	if size > 0 && !strings.Contains(filepath.Base(path), ".base.") {
		f.aof.last, f.aof.lastSize = path, size
	}
	f.aof.size, f.aof.created = f.aof.size+size, later(f.aof.created, aux.Created)
	if strings.HasSuffix(path, ".incr.aof") {
		f.aof.increments += size
	} else {
		f.aof.baseTime = info.ModTime()
	}
	if err != nil || !holds {
		return err
	}
	f.aof.memory, f.aof.foreign = max(f.aof.memory, aux.UsedMem), f.aof.foreign || aux.Foreign()
	f.AOF = true
	f.AOFTime = later(f.AOFTime, info.ModTime())
	return nil
}

func holdsData(path string, info fs.FileInfo) (holds bool, aux Aux, err error) {
	if info.Size() == 0 {
		return false, Aux{}, nil
	}
	aux, err = ReadAux(path)
	if err != nil && !errors.Is(err, ErrCorrupt) { // commands, not RDB
		return true, Aux{}, err
	}
	return err != nil || !aux.Empty || !aux.Complete || info.Size() > maxString, aux, nil
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// manifestEntry is one line of a manifest.
type manifestEntry struct {
	name, kind string
	seq        int64
}

func namedBy(listed []manifestEntry, name string) bool {
	return slices.ContainsFunc(listed, func(e manifestEntry) bool { return e.name == name })
}

var errManifest = errors.New("the engine cannot read this manifest")

// maxManifestLine is the engine's limit for a manifest line, including the newline.
const maxManifestLine = 1024

// readManifest parses lines of the form "file NAME seq N type b|i|h". The engine loads the base and
// increments, and deletes the history. It rejects what the engine rejects (aof.c,
// aofLoadManifestFromFile).
func readManifest(path string) ([]manifestEntry, error) {
	text, err := safefile.Read(path)
	if err != nil {
		return nil, err
	}
	corrupt := func(why string) error { return fmt.Errorf("%s: %w: %s", path, errManifest, why) }
	if len(text) == 0 {
		return nil, corrupt("it lists no files")
	}
	var listed []manifestEntry
	based, last := false, int64(0)
	for line := range strings.Lines(string(text)) {
		if line[0] == '#' && len(line) <= maxManifestLine {
			continue
		}
		if !strings.HasSuffix(line, "\n") || len(line) > maxManifestLine {
			return nil, corrupt("a line is unterminated or too long")
		}
		e, ok := readEntry(strings.Trim(line, " \t\r\n"))
		secondBase, outOfOrder := e.kind == "b" && based, e.kind == "i" && e.seq <= last
		if !ok || secondBase || outOfOrder {
			return nil, corrupt("invalid line " + strings.TrimSpace(line))
		}
		based = based || e.kind == "b"
		if e.kind == "i" {
			last = e.seq
		}
		listed = append(listed, e)
	}
	if len(listed) == 0 {
		return nil, corrupt("it lists no files")
	}
	return listed, nil
}

func readEntry(line string) (manifestEntry, bool) {
	fields, err := redisconf.Split(line)
	if err != nil || len(fields) < 6 || len(fields)%2 != 0 {
		return manifestEntry{}, false
	}
	var e manifestEntry
	for i := 0; i < len(fields); i += 2 {
		switch value := fields[i+1]; strings.ToLower(fields[i]) {
		case "file":
			e.name = value
		case "seq":
			e.seq = leadingNumber(value)
		case "type":
			e.kind = value[:min(len(value), 1)]
		}
	}
	return e, e.name != "" && e.name == filepath.Base(e.name) && e.seq != 0 && e.kind != "" && strings.Contains("bih", e.kind)
}

// leadingNumber parses the leading digits of s, as the engine does.
func leadingNumber(s string) int64 {
	digits := strings.IndexFunc(s, func(r rune) bool { return r < '0' || r > '9' })
	if digits < 0 {
		digits = len(s)
	}
	return number(s[:digits])
}

// Listed returns the paths of a manifest's base, if any, and its increments in order.
func Listed(manifest string) (base string, increments []string, err error) {
	listed, err := readManifest(manifest)
	for _, e := range listed {
		switch path := filepath.Join(filepath.Dir(manifest), e.name); e.kind {
		case "b":
			base = path
		case "i":
			increments = append(increments, path)
		}
	}
	return base, increments, err
}
