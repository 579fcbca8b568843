// Package analysis shows which keys use a group's memory. It reads backups, and contacts no server.
package analysis

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
)

// Read counts the keys in the snapshots of all shards of a backup. It calls progress often.
func Read(ctx context.Context, repo *backup.Repo, m *backup.Manifest, o Options,
	progress func(what string, share float64)) (*Tally, error) {
	t, what := newTally(o), "reading backup "+m.ID
	t.Backup, t.At = m.ID, m.At
	compressDepth, _ := strconv.Atoi(m.Spec.Config.Value("list-compress-depth")) // 0 by default
	_, size := m.Size()
	var done int64
	for i, shard := range m.Shards {
		err := repo.ReadSnapshot(ctx, m, i, func(in io.Reader) error {
			in = io.TeeReader(in, progressWriter(func(n int) error {
				done += int64(n)
				progress(what, float64(done)/float64(size))
				return ctx.Err()
			}))
			return rdb.Measure(in, fleet.EngineReport{Name: shard.Engine, Version: shard.Version}, compressDepth, t.addKey)
		})
		if errors.Is(err, rdb.ErrType) {
			err = fmt.Errorf("%s %s wrote data that this redfleet cannot read (%w); try a newer release of redfleet",
				shard.Engine, shard.Version, err)
		}
		if err != nil {
			return nil, fmt.Errorf("cannot analyze backup %s: %w", m.ID, err)
		}
	}
	return t, nil
}

// progressWriter receives the length of each write.
type progressWriter func(n int) error

func (w progressWriter) Write(b []byte) (int, error) { return len(b), w(len(b)) }
