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
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/format/rdb"
)

// lastPause pauses writes from the final key count until the server exits.
const lastPause = 10 * time.Second

// lastKeys pauses writes on a server about to be retired and returns its key count, excluding the
// probe key. It returns 1 if the count is unknown.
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

// release frees the directory of a removed group's instance without deleting data. The data stays
// in place, minus the identity file, and counts in the next election of a group with that name
// (promise data-wins). Configuration files are renamed so that they are not inherited, as is a
// directory without data. The persistent state is deleted last, so an interrupted release is
// repeated.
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
			// A mount point cannot be renamed.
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

// oldAOF returns the names of a disabled AOF that is older than the snapshot. Only the agent's
// state marks it as stale, and that is deleted with the group, so the next group would load it.
func (a *Applier) oldAOF(id fleet.InstanceID) ([]string, error) {
	var m converge.Memory
	if _, err := a.Store.Instance(id, &m); err != nil || !m.AOFWasOff {
		return nil, err
	}
	names := rdb.DefaultNames()
	files, err := rdb.Inspect(Dir(a.DataDir, id), names)
	if files.AOFWasOff(true); err != nil || files.Newest() != rdb.Snapshot {
		return nil, nil // leave unreadable files in place
	}
	return []string{names.AOFDir, names.AOF}, nil
}

// putAside renames path, if it exists, to the first unused path.removed-N.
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

// inherit moves to a new instance the directory that a removed group of the same name left under
// another port, because the election counted its data.
func (a *Applier) inherit(g fleet.InstanceGoal) error {
	dir := Dir(a.DataDir, g.ID)
	if _, err := os.Lstat(dir); g.Kind != fleet.KindRedis || g.Cluster != nil || !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var m converge.Memory
	if _, err := a.Store.Instance(g.ID, &m); err != nil || m.Started {
		return err // the directory was lost; the other members have the data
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
			continue // still owned by a group
		}
		path := Dir(a.DataDir, id)
		if data, err := rdb.Dataset(path); err == nil && !data.Present {
			continue
		}
		if from != "" {
			return fmt.Errorf("%s and %s both contain data of the removed group %s, and redfleet cannot choose between them; move one of them away", from, path, g.Group)
		}
		from = path
	}
	if from == "" {
		return nil
	}
	if err := os.Rename(from, dir); errors.Is(err, syscall.EBUSY) {
		return fmt.Errorf("%s contains the group's previous data and is a mount point: mount it at %s", from, dir)
	} else if err != nil {
		return err
	}
	return nil
}
