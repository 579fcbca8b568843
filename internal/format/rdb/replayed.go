package rdb

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/sys/safefile"
)

const (
	// replayedSuffix ends the name of a base that stands in for an AOF, and originSuffix is added for the file that
	// describes that AOF. The file has a line in originFormat, followed by the end of the AOF.
	replayedSuffix, originSuffix = ".replayed.base.rdb", ".origin"
	// originFormat has the AOF's size and that of its increments, the Unix time in the header of its base, and the
	// mtimes in nanoseconds of that base and of its last data.
	originFormat = "%d %d %d %d %d\n"
)

// Replaceable reports whether a start would load an AOF that ReplaceAOF supports, and has not replaced yet.
func (f Files) Replaceable() bool {
	replaced := f.aof.size == f.aof.originSize && !f.RDBTime.After(f.aof.replayed)
	return f.Newest() == AOF && f.AOF && !f.aof.single && !f.badManifest && !f.missing && !replaced
}

// ReplaceAOF makes the next start load a snapshot that has the data of the AOF in dir, in place of that AOF. f describes
// dir, and the server must be stopped. An interruption leaves either the old files or the new ones in the manifest.
//
// The position of a copy is computed from the size, the times and the last writes of its AOF. Inspect therefore
// continues to report those of the old AOF, plus what the server appends, until the next rewrite. The engine deletes the
// old files after loading.
func (f Files) ReplaceAOF(dir string, names Names, snapshot string) error {
	aofDir := filepath.Join(dir, names.AOFDir)
	manifest := filepath.Join(aofDir, names.AOF+".manifest")
	listed, err := readManifest(manifest)
	if err != nil {
		return err
	}
	incr := aofPart{name: fmt.Sprintf("%s.%d.incr.aof", names.AOF, f.aof.incr+1), seq: f.aof.incr + 1}
	base := aofPart{name: fmt.Sprintf("%s.%d%s", names.AOF, incr.seq, replayedSuffix), seq: max(f.aof.base, 1)}
	basePath, incrPath := filepath.Join(aofDir, base.name), filepath.Join(aofDir, incr.name)
	tail, err := f.tail()
	if err != nil {
		return err
	}
	if err := os.Remove(basePath); err != nil && !errors.Is(err, fs.ErrNotExist) { // left by an interruption
		return err
	}
	defer func() { // after a failure, the start may need the disk space
		if now, err := readManifest(manifest); err == nil && !namedBy(now, base.name) {
			_, _, _ = os.Remove(basePath), os.Remove(basePath+originSuffix), os.Remove(incrPath)
		}
	}()
	origin := fmt.Appendf(nil, originFormat,
		f.aof.size, f.aof.increments, f.aof.created.Unix(), f.aof.baseTime.UnixNano(), f.AOFTime.UnixNano())
	origin = append(append(origin, ' '), tail...) // LastWrites skips up to the first line end before a command
	if err := errors.Join(safefile.Link(snapshot, basePath), safefile.Write(basePath+originSuffix, origin, 0o600),
		safefile.Write(incrPath, nil, 0o600), safefile.SetModTime(incrPath, f.aof.begun)); err != nil {
		return err
	}
	if err := safefile.Write(manifest, manifestOf([]aofPart{base, incr}, listed), 0o600); err != nil {
		return err
	}
	entries, _ := os.ReadDir(aofDir)
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), originSuffix) && e.Name() != base.name+originSuffix {
			_ = os.Remove(filepath.Join(aofDir, e.Name())) // it is small, and no longer read
		}
	}
	return safefile.SetModTime(manifest, f.aof.written)
}

// inspectOrigin describes the AOF that a base has replaced. It reports false for an ordinary base.
func (f *Files) inspectOrigin(base string, info fs.FileInfo) bool {
	if !strings.HasSuffix(base, replayedSuffix) {
		return false
	}
	file, err := safefile.Open(base + originSuffix)
	if err != nil {
		return false
	}
	defer file.Close()
	var size, increments, created, baseTime, modified int64
	_, errHead := fmt.Fscanf(io.LimitReader(file, 128), originFormat, &size, &increments, &created, &baseTime, &modified)
	origin, errStat := file.Stat()
	aux, errAux := ReadAux(base)
	if errors.Join(errHead, errStat, errAux) != nil {
		return false
	}
	f.AOF, f.AOFTime = true, time.Unix(0, modified)
	a := &f.aof
	a.size, a.increments, a.created, a.baseTime = size, increments, time.Unix(created, 0), time.Unix(0, baseTime)
	a.used, a.grown, a.begun, a.changed = true, increments > 0, f.AOFTime, changeTime(info)
	a.memory, a.foreign = aux.UsedMem, aux.Foreign()
	a.last, a.lastSize = base+originSuffix, origin.Size()
	a.replayed, a.originSize, a.uncounted = origin.ModTime(), size, size-info.Size()
	return true
}

// Uncounted returns by how much the size in AOFExtent exceeds that of the files, after ReplaceAOF. It can be negative.
func (f Files) Uncounted() int64 { return f.aof.uncounted }
