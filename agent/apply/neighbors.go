package apply

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
)

// noAOF replaces the appendfilename of an adopted server that has no AOF, if another server in its directory has
// the same one. No file has this name, so that server's AOF is neither read nor moved.
const noAOF = "redfleet-no-aof"

// originNames returns the names of the files that belong to an adopted instance in its original directory.
func (a *Applier) originNames(ctx context.Context, g fleet.InstanceGoal) (rdb.Names, error) {
	origin, _ := readOrigin(g.Adopted.Conf) // the move reports an unreadable file, and must not be bypassed
	names := namesIn(origin)
	if g.Kind != fleet.KindRedis || g.Config.Persistent() || a.SharesAOF == nil {
		return names, nil
	}
	shares, err := a.SharesAOF(ctx, *g.Adopted, names.AOF)
	if shares {
		names.AOF = noAOF
	}
	return names, err
}

// checkLiveSetting refuses to enable the AOF of an unmoved server that would overwrite its neighbor's.
func (a *Applier) checkLiveSetting(t Target, name, value string) error {
	if t.Goal.Adopted == nil || name != "appendonly" || !strings.EqualFold(value, "yes") {
		return nil
	}
	var m converge.Memory
	if _, err := a.Store.Instance(t.Goal.ID, &m); err != nil || m.Moved || m.OriginNames.AOF != noAOF {
		return err
	}
	return fmt.Errorf("appendonly yes would share files with another server in %s; %s",
		t.Goal.Adopted.Dir, fleet.MoveAdvice(t.Goal.Group))
}

// pathsToMove returns what a move takes from a directory entry: all of it, unless it is a shared AOF directory.
func pathsToMove(entry, aof string) (paths []string, _ error) {
	if info, err := os.Lstat(entry); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil || !info.IsDir() {
		return []string{entry}, err
	}
	own, others, err := rdb.AOFFiles(entry, aof)
	if len(own) > 0 && !others {
		return []string{entry}, err
	}
	for _, name := range own {
		paths = append(paths, filepath.Join(entry, name))
	}
	return paths, err
}

// moveAOF moves a server's files from the AOF directory from, and gives them the default names. It renames the directory
// if it has no other files. Otherwise it collects them in a staging directory, so that to never holds only some of them.
func (a *Applier) moveAOF(ctx context.Context, from, to, name string) error {
	own, others, err := rdb.AOFFiles(from, name)
	if err != nil {
		return err
	}
	staging := to + ".moving"
	if others && len(own) > 0 {
		err := a.Effects.Do(ctx, LabelData, func(context.Context) error { return os.Mkdir(staging, 0o700) })
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	switch info, err := os.Lstat(staging); {
	case err == nil && info.IsDir():
		for _, file := range own {
			move := func(context.Context) error { return rename(filepath.Join(from, file), filepath.Join(staging, file)) }
			if err := a.Effects.Do(ctx, LabelData, move); err != nil {
				return err
			}
		}
		if err := errors.Join(syncDir(staging), syncDir(from)); err != nil {
			return err
		}
		from = staging
	case err == nil:
		return fmt.Errorf("%s is not a directory; move it away", staging)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	case len(own) == 0:
		from = staging // does not exist, so only an interrupted renaming is left to finish
	}
	return a.Effects.Do(ctx, LabelData, func(context.Context) error {
		if err := errors.Join(rename(from, to), a.chownTree(to)); err != nil {
			return err
		}
		return rdb.RenameAOF(to, name)
	})
}
