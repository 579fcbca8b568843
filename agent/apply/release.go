package apply

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/nodesconf"
	"github.com/redfleet/redfleet/internal/rdb"
)

// lastPause holds writes from the last look at a server until it has ended.
const lastPause = 10 * time.Second

// lastKeys is how many keys a server holds right before it is stopped for good, without
// redfleet's own; no client writes any more after that. One that does not answer may
// hold some.
func (a *Applier) lastKeys(ctx context.Context, t Target) int64 {
	err := t.Redis.PauseWrites(ctx, lastPause)
	info, errInfo := t.Redis.Observe(ctx)
	if errors.Join(err, errInfo) != nil || info.Loading {
		return 1
	}
	if _, found, err := t.Redis.Get(ctx, t.Goal.ProbeKey()); err == nil && found {
		info.Keys--
	}
	return info.Keys
}

// release gives the folder of an instance free whose group is no more. Data stays in its
// place, and without the identity it counts in the next election of a group of that name
// (promise data-wins); the settings of the old group are put aside, so that a new one does
// not inherit them. A folder without data is renamed as a whole. Nothing is removed. What
// is remembered of the instance goes last: cut before that, it is released once more.
func (a *Applier) release(ctx context.Context, s converge.Step, t Target) error {
	dir := Dir(a.DataDir, t.Goal.ID)
	old, err := a.oldAOF(t.Goal.ID)
	if err != nil {
		return err
	}
	err = a.Effects.Do(ctx, LabelRelease, func(context.Context) error {
		if !s.HasData {
			if err := putAside(dir); !errors.Is(err, syscall.EBUSY) {
				return err
			}
			// It is a disk of its own, and stays where it is mounted.
		}
		for _, path := range append(old, redisConf, "sentinel.conf", nodesconf.File) {
			if err := putAside(filepath.Join(dir, path)); err != nil {
				return err
			}
		}
		return removeFile(filepath.Join(dir, identityFile))
	})
	if err != nil {
		return err
	}
	return a.Effects.Do(ctx, LabelRemember, func(context.Context) error { return a.Store.ForgetInstance(t.Goal.ID) })
}

// oldAOF is an append-only file that was off and is older than the snapshot. Only the agent's
// memory tells the two apart, which ends with the group: the next one would load the old one.
func (a *Applier) oldAOF(id fleet.InstanceID) ([]string, error) {
	var m converge.Memory
	if _, err := a.Store.Instance(id, &m); err != nil || !m.AOFWasOff {
		return nil, err
	}
	names := rdb.DefaultNames()
	files, err := rdb.Inspect(Dir(a.DataDir, id), names)
	if files.AOFWasOff(true); err != nil || files.Newest() != rdb.Snapshot {
		return nil, nil // what cannot be read stays where it is
	}
	return []string{names.AOFDir, names.AOF}, nil
}

// putAside renames a file or a folder, where there is one, to a name that nothing has.
func putAside(path string) error {
	for n := 1; ; n++ {
		to := fmt.Sprintf("%s.removed-%d", path, n)
		_, err := os.Lstat(to)
		if err == nil {
			continue
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err = os.Rename(path, to); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}
}

func removeFile(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// inherit gives a new instance the folder that a removed group of the same name left
// under another port, with its data: the election counted it.
func (a *Applier) inherit(g fleet.InstanceGoal) error {
	dir := Dir(a.DataDir, g.ID)
	if _, err := os.Lstat(dir); g.Kind != fleet.KindRedis || g.Cluster != nil || !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var m converge.Memory
	if _, err := a.Store.Instance(g.ID, &m); err != nil || m.Started {
		return err // its own folder was lost, and the group goes on with what the others have
	}
	entries, err := os.ReadDir(a.DataDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	from := ""
	for _, e := range entries {
		id := fleet.InstanceID(e.Name())
		kind, group, _, ok := id.Parts()
		if !e.IsDir() || !ok || kind != g.Kind || group != g.Group {
			continue
		}
		if owner, err := Identity(a.DataDir, id); err != nil || owner != "" {
			continue // it is another group's still
		}
		path := Dir(a.DataDir, id)
		if data, err := rdb.Dataset(path); err == nil && !data.Present {
			continue
		}
		if from != "" {
			return fmt.Errorf("%s and %s hold data of a group %s that was removed, and which of it counts is not for redfleet to say; move one of them away", from, path, g.Group)
		}
		from = path
	}
	if from == "" {
		return nil
	}
	if err := os.Rename(from, dir); errors.Is(err, syscall.EBUSY) {
		return fmt.Errorf("%s holds the data of the group's last time and is a disk of its own: mount it at %s", from, dir)
	} else if err != nil {
		return err
	}
	return nil
}
