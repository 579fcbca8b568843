package apply

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/sys/osdep"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// Adopter is the part of the systemd Supervisor that manages an adopted instance's original unit.
type Adopter interface {
	GiveWay(ctx context.Context, g fleet.InstanceGoal, conf string) error
	Nudge(ctx context.Context, unit string) error
	MaskOrigin(ctx context.Context, unit string) error
}

var errNoAdopter = errors.New("the instance was adopted from a systemd unit, but this agent does not use systemd")

// adopt executes an adoption step. No such step affects a running process.
func (a *Applier) adopt(ctx context.Context, s converge.Step, t Target) error {
	if a.Adopter == nil || t.Goal.Adopted == nil {
		return errNoAdopter
	}
	unit := t.Goal.Adopted.Unit
	switch s.Kind {
	case converge.GiveWay:
		if err := a.install(ctx, t); err != nil {
			return err
		}
		names, err := a.originNames(ctx, t.Goal)
		if err != nil {
			return err
		}
		// Mark it as started, so that its next start passes through the fence.
		err = a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) {
			if !m.Started && names != rdb.DefaultNames() {
				m.OriginNames = converge.DataNames(names)
			}
			m.Started = true
		})
		if err != nil {
			return err
		}
		conf := filepath.Join(Dir(a.DataDir, t.Goal.ID), string(t.Goal.Kind)+".conf")
		return a.Effects.Do(ctx, LabelGiveWay, func(ctx context.Context) error { return a.Adopter.GiveWay(ctx, t.Goal, conf) })
	case converge.Move:
		return a.Effects.Do(ctx, LabelNudge, func(ctx context.Context) error { return a.Adopter.Nudge(ctx, unit) })
	default:
		return a.Effects.Do(ctx, LabelOrigin, func(ctx context.Context) error { return a.Adopter.MaskOrigin(ctx, unit) })
	}
}

// mover is the rest of the systemd Supervisor's methods for adopted instances.
type mover interface {
	RestartOrigin(ctx context.Context, unit string) error
	KeepSocket(ctx context.Context, g fleet.InstanceGoal, once string) error
}

// restoreSocket gives an adopted instance its Unix socket on a new disk, where no original unit is left to give way.
func (a *Applier) restoreSocket(ctx context.Context, t Target) error {
	units, ok := a.Adopter.(mover)
	if !ok || t.Goal.Adopted == nil || t.Goal.Adopted.Socket.Path == "" {
		return nil
	}
	return a.Effects.Do(ctx, LabelGiveWay, func(ctx context.Context) error { return units.KeepSocket(ctx, t.Goal, Dir(a.DataDir, t.Goal.ID)) })
}

// restartOrigin restarts the original unit of an adopted instance, which moves it.
func (a *Applier) restartOrigin(ctx context.Context, t Target) error {
	units, ok := a.Adopter.(mover)
	if !ok {
		return errNoAdopter
	}
	return a.Effects.Do(ctx, LabelNudge, func(ctx context.Context) error { return units.RestartOrigin(ctx, t.Goal.Adopted.Unit) })
}

// unmoved reports whether an adopted instance still belongs to its original unit.
func (a *Applier) unmoved(t Target) (bool, error) {
	var m converge.Memory
	if t.Goal.Adopted == nil {
		return false, nil
	}
	_, err := a.Store.Instance(t.Goal.ID, &m)
	return !m.Moved, err
}

// TakeOver moves a stopped adopted instance into redfleet's directory. Data files are renamed,
// never copied, overwritten or deleted (promise data-wins). The configuration is copied, including
// the state that the engine wrote (promise sentinel-state-kept).
//
// All checks precede the first rename, because without redfleet the old unit starts from whatever
// its directory contains. Completion is recorded last, so an interrupted run can be resumed
// (promise resumable).
func (a *Applier) TakeOver(ctx context.Context, t Target) error {
	from := t.Goal.Adopted
	if from == nil {
		return fmt.Errorf("%s was not adopted", t.Goal.ID)
	}
	if err := a.install(ctx, t); err != nil {
		return err
	}
	dir := Dir(a.DataDir, t.Goal.ID)
	var memory converge.Memory
	if _, err := a.Store.Instance(t.Goal.ID, &memory); err != nil {
		return err
	}
	conf, names := "sentinel.conf", rdb.Names(memory.OriginNames).OrDefault()
	if t.Goal.Kind == fleet.KindRedis {
		conf = redisConf
		if err := errors.Join(SameFiles(from.Conf, from.Dir, names), a.checkMovable(from.Dir, dir, names)); err != nil {
			return err
		}
	}
	if err := a.copyConf(ctx, t.Goal, filepath.Join(dir, conf)); err != nil {
		return err
	}
	if t.Goal.Kind == fleet.KindRedis {
		if err := a.copyNodes(ctx, from.Nodes, dir); err != nil {
			return err
		}
		if err := a.moveData(ctx, from.Dir, dir, names); err != nil {
			return err
		}
	}
	return a.updateMemory(ctx, t.Goal.ID, func(m *converge.Memory) { m.Started, m.Served, m.Moved = true, true, true })
}

// dataNames returns the names of a server's data files.
func dataNames() []string { return rdb.DefaultNames().Entries() }

// checkMovable checks for problems that would stop a move halfway.
func (a *Applier) checkMovable(from, to string, names rdb.Names) error {
	for i, name := range dataNames() {
		is, will := filepath.Join(from, names.Entries()[i]), filepath.Join(to, name)
		paths, err := pathsToMove(is, names.AOF)
		if err != nil {
			return err
		}
		if len(paths) == 0 {
			continue
		}
		info, err := os.Lstat(is)
		if err != nil {
			return err
		}
		if info.Mode()&fs.ModeSymlink != 0 {
			return fmt.Errorf("%s is a symbolic link to a location where the instance user may not write: replace it with its target", is)
		}
		if _, err := os.Lstat(will); err == nil {
			return bothSides(is, will)
		}
		if target, err := os.Stat(to); err == nil && device(info) != device(target) {
			return otherDisk(is, will)
		}
		for _, path := range paths {
			if err := a.walkNotOwned(path, func(*os.Root, string) error { return nil }); err != nil {
				return err
			}
		}
	}
	return nil
}

func device(info fs.FileInfo) uint64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return uint64(st.Dev) //nolint:unconvert // narrower on macOS
	}
	return 0
}

func otherDisk(from, to string) error {
	return fmt.Errorf("%s and %s are on different file systems, and redfleet does not copy data: move the data to the second "+
		"path manually", from, to)
}

func bothSides(from, to string) error {
	return fmt.Errorf("there is data in both %s and %s, and redfleet cannot choose between them; move one of them away", from, to)
}

// moveData renames the data files, which get the default names, and chowns them to the instance user.
func (a *Applier) moveData(ctx context.Context, from, to string, names rdb.Names) error {
	for i, name := range dataNames() {
		is, will := filepath.Join(from, names.Entries()[i]), filepath.Join(to, name)
		var err error
		if name == rdb.DefaultNames().AOFDir {
			err = a.moveAOF(ctx, is, will, names.AOF)
		} else {
			err = a.Effects.Do(ctx, LabelData, func(context.Context) error {
				return errors.Join(rename(is, will), a.chownTree(will))
			})
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(syncDir(from), syncDir(to))
}

// rename moves from, if it exists, and never overwrites to.
func rename(from, to string) error {
	do := func() error { return osdep.RenameNoReplace(unix.AT_FDCWD, from, unix.AT_FDCWD, to) }
	err := do()
	if errors.Is(err, unix.EXDEV) {
		err = inHostMountNamespace(do)
	}
	switch {
	case err == nil, errors.Is(err, fs.ErrNotExist):
		return nil // moved, or nothing to move
	case errors.Is(err, fs.ErrExist):
		return bothSides(from, to)
	case errors.Is(err, unix.EXDEV):
		return otherDisk(from, to)
	}
	return fmt.Errorf("moving %s: %w", from, err)
}

// inHostMountNamespace runs do in the mount namespace of PID 1. systemd bind-mounts each ReadWritePaths=
// directory, even for privileged commands, and rename fails across mounts of the same file system.
func inHostMountNamespace(do func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread exits with the goroutine
		mounts, err := os.Open("/proc/1/ns/mnt")
		if err != nil {
			done <- err
			return
		}
		defer mounts.Close()
		if err = osdep.EnterMountNamespace(int(mounts.Fd())); err == nil {
			err = do()
		}
		done <- err
	}()
	return <-done
}

func syncDir(path string) error {
	d, err := os.Open(path) //nolint:gosec // the data directory named in the goal
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// copyConf copies the configuration and leaves the packaged file in place. It replaces an earlier
// copy, because the old server may have rewritten its file since an interrupted run.
func (a *Applier) copyConf(ctx context.Context, g fleet.InstanceGoal, to string) error {
	from := g.Adopted.Conf
	old, err := readOrigin(from)
	if err != nil {
		return err
	}
	if old == nil || old.Empty() {
		if there, err := ReadConf(to); err == nil && there != nil && !there.Empty() {
			return nil
		}
		return fmt.Errorf("the configuration %s of the adopted instance is missing; restore it, or write %s manually", from, to)
	}
	for _, name := range []string{"tls-client-cert-file", "tls-client-key-file", "tls-client-key-file-pass", "tls-dh-params-file"} {
		old.Remove(name) // the instance user may be unable to read these files
	}
	// The next render takes these from the spec, which also has what CONFIG SET has changed, or uses the default names.
	for _, name := range append(g.Config.WithModules(nil).Names(), "dbfilename", "appendfilename", "appenddirname") {
		old.Remove(name)
	}
	return a.Effects.Do(ctx, LabelConf, func(context.Context) error { return safefile.Write(to, old.Bytes(), 0o600) })
}

// copyNodes copies a cluster configuration file to nodes.conf. The fence rebuilds a missing file.
func (a *Applier) copyNodes(ctx context.Context, from, dir string) error {
	if from == "" {
		return nil
	}
	text, err := safefile.Read(from)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return a.Effects.Do(ctx, LabelNodes, func(context.Context) error { return safefile.Write(filepath.Join(dir, nodesconf.File), text, 0o600) })
}
