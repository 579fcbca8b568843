package apply

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/format/rdb"
)

// prepareResync keeps a replica that has skipped a write from continuing with a partial sync. Only a snapshot has the
// offset for that, so one that the start would load is renamed. If no master responds, the copy may be needed: it
// stays, and the replica restarts again later. appendonly is the result of loadNewest.
func (a *Applier) prepareResync(ctx context.Context, s converge.Step, t Target, appendonly string) error {
	var m converge.Memory
	if _, err := a.Store.Instance(t.Goal.ID, &m); err != nil || !m.Skips.Lacking {
		return err
	}
	snapshot := filepath.Join(Dir(a.DataDir, t.Goal.ID), rdb.DefaultNames().RDB)
	_, err := os.Lstat(snapshot)
	resyncs := errors.Is(err, fs.ErrNotExist) || cmp.Or(appendonly, specAppendOnly(t.Goal.Config)) == "yes"
	if !resyncs && canResync(s) {
		// The name is fixed, so that repeated failures cannot fill the disk. The sync would overwrite the file anyway.
		err := a.Effects.Do(ctx, LabelAside, func(context.Context) error { return os.Rename(snapshot, snapshot+".skipped") })
		if err != nil {
			return err
		}
		resyncs = true
	}
	return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) {
		m.Skips = m.Skips.Restarted(&t.Goal, resyncs, s.Asked)
	})
}
