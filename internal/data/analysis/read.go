// Package analysis shows which keys use a group's memory. It reads backups and RDB files, and contacts no server.
package analysis

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
)

// Read counts the keys in the snapshots of all shards of a backup. It calls progress often. At an unknown type, it
// continues with the next shard, and returns both a partial tally and an error.
func Read(ctx context.Context, repo *backup.Repo, m *backup.Manifest, o Options,
	progress func(what string, share float64)) (*Tally, error) {
	t, what := newTally(o), "reading backup "+m.ID
	t.Backup, t.At = m.ID, m.At
	compressDepth, _ := strconv.Atoi(m.Spec.Config.Value("list-compress-depth")) // 0 by default
	_, size := m.Size()
	var unknown error
	meter := &progressWriter{ctx: ctx, what: what, size: size, progress: progress}
	for i, shard := range m.Shards {
		err := repo.ReadSnapshot(ctx, m, i, func(in io.Reader) error {
			engine := fleet.EngineReport{Name: shard.Engine, Version: shard.Version}
			return rdb.Measure(io.TeeReader(in, meter), engine, compressDepth, t.addKey)
		})
		if errors.Is(err, rdb.ErrType) {
			t.Partial = true
			unknown = fmt.Errorf("cannot analyze all of backup %s: %s %s wrote data that this redfleet cannot read (%w); "+
				"try a newer release of redfleet", m.ID, shard.Engine, shard.Version, err)
		} else if err != nil {
			return nil, fmt.Errorf("cannot analyze backup %s: %w", m.ID, err)
		}
	}
	return t, unknown
}

// ReadFile is Read for an RDB file, which can be a pipe.
func ReadFile(ctx context.Context, path string, o Options, progress func(what string, share float64)) (*Tally, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	defer context.AfterFunc(ctx, func() { _ = file.Close() })() // a pipe can block
	stat, err := file.Stat()
	if err != nil {
		return nil, err
	}
	t, meter := newTally(o), &progressWriter{ctx: ctx, what: "reading " + path, size: stat.Size(), progress: progress}
	head, err := rdb.MeasureFile(io.TeeReader(file, meter), t.addKey)
	t.Backup, t.At = path, head.Created.UTC()
	if t.At.IsZero() {
		t.At = stat.ModTime().UTC()
	}
	switch {
	case err == nil:
		return t, nil
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case errors.Is(err, rdb.ErrType):
		t.Partial = true
		return t, fmt.Errorf("cannot analyze all of %s: it is damaged, or %s wrote data that this redfleet cannot read (%w); "+
			"check it with redis-check-rdb, or try a newer release of redfleet", path, head.Writer(), err)
	case head.Version == 0:
		return nil, fmt.Errorf("cannot analyze %s: %w; pass an RDB file such as dump.rdb, and unpack it first if it is "+
			"compressed or archived", path, err)
	}
	return nil, fmt.Errorf("cannot analyze %s: %w; copy it again, or check it with redis-check-rdb", path, err)
}

// progressWriter reports the share of size that was written to it, and fails once ctx is done.
type progressWriter struct {
	ctx        context.Context
	what       string
	done, size int64
	progress   func(what string, share float64)
}

func (w *progressWriter) Write(b []byte) (int, error) {
	w.done += int64(len(b))
	if w.size > 0 {
		w.progress(w.what, float64(w.done)/float64(w.size))
	}
	return len(b), w.ctx.Err()
}
