package preflight

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/osdep"
	"github.com/redfleet/redfleet/internal/text"
)

// diskFact describes a directory's file system.
type diskFact struct {
	// at is dir or its nearest existing ancestor.
	dir, at string
	// free is the bytes available to non-root users; files is free inodes.
	free, files int64
	readOnly    bool
	// memory is set for tmpfs and ramfs.
	memory bool
	denied error
	// split lists instance subdirectories on a different file system.
	split []string
}

func gatherDisk(_ context.Context, in *Input) ([]diskFact, error) {
	dirs := []string{in.Config.DataDir, in.Config.StateDir}
	if strings.HasPrefix(in.Config.StateDir, in.Config.DataDir+"/") && nearest(in.path(in.Config.StateDir)) == in.path(in.Config.DataDir) {
		dirs = dirs[:1]
	}
	var facts []diskFact
	for _, dir := range dirs {
		f, err := in.diskOf(dir)
		if err != nil {
			return nil, err
		}
		facts = append(facts, f)
	}
	split, err := splitDirs(in.path(in.Config.DataDir))
	facts[0].split = split
	return facts, err
}

func (in *Input) diskOf(dir string) (diskFact, error) {
	f := diskFact{dir: dir, at: nearest(in.path(dir))}
	var st unix.Statfs_t
	if err := unix.Statfs(f.at, &st); err != nil {
		return f, fmt.Errorf("checking the file system of %s: %w", f.at, err)
	}
	f.free, f.files = int64(st.Bavail)*osdep.BlockSize(&st), int64(st.Ffree)
	if st.Files == 0 {
		f.files = -1 // inodes are allocated dynamically
	}
	f.readOnly = st.Flags&osdep.MountReadOnly != 0
	f.memory = st.Type == osdep.Tmpfs || st.Type == osdep.Ramfs
	f.denied = unix.Faccessat(unix.AT_FDCWD, f.at, unix.W_OK|unix.X_OK, unix.AT_EACCESS)
	return f, nil
}

// nearest returns dir or its nearest existing ancestor.
func nearest(dir string) string {
	for ; dir != "/"; dir = filepath.Dir(dir) {
		if _, err := os.Stat(dir); err == nil {
			return dir
		}
	}
	return dir
}

// splitDirs returns the subdirectories that are on a different file system than their instance's
// directory. The engine replaces files by renaming, which fails across file systems.
func splitDirs(data string) ([]string, error) {
	entries, err := os.ReadDir(data)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var split []string
	for _, e := range entries {
		if !e.IsDir() || !strings.HasPrefix(e.Name(), string(fleet.KindRedis)+"-") && !strings.HasPrefix(e.Name(), string(fleet.KindSentinel)+"-") {
			continue
		}
		dir := filepath.Join(data, e.Name())
		inside, readErr := os.ReadDir(dir)
		if readErr != nil {
			return nil, readErr
		}
		for _, sub := range inside {
			path := filepath.Join(dir, sub.Name())
			if on, isDir := dirDevice(path); isDir && on != deviceOf(dir) {
				split = append(split, path)
			}
		}
	}
	return split, err
}

// dirDevice returns the device of path if it is a directory, following symbolic links.
func dirDevice(path string) (device uint64, isDir bool) {
	info, err := os.Stat(path)
	if err != nil || !info.IsDir() {
		return 0, false
	}
	return deviceOf(path), true
}

func deviceOf(path string) uint64 {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return 0
	}
	return uint64(st.Dev) //nolint:unconvert // narrower on macOS
}

// minFreeBytes is the space needed to store and replace sentinel.conf, the agent's state and an empty
// dataset.
const minFreeBytes = 64 << 20

// minFreeInodes is the minimum of free inodes.
const minFreeInodes = 1000

func checkDisk(in *Input, facts []diskFact) Finding {
	for _, f := range facts {
		switch {
		case f.readOnly:
			return fail("mount it read-write, or set another data_dir in agent.toml", "%s is on a file system that is mounted read-only (%s)", f.dir, f.at)
		case f.denied != nil:
			return fail("run as root, or check the directory's owner and mode", "%s is not writable: %v", f.at, f.denied)
		case f.free < minFreeBytes:
			return fail("free some space, or set another data_dir in agent.toml", "%s has %s free; the minimum is %s", f.dir,
				text.Bytes(f.free), text.Bytes(minFreeBytes))
		case 0 <= f.files && f.files < minFreeInodes:
			return fail("delete some files; df -i shows inode usage", "the file system of %s has only %d free inodes", f.dir, f.files)
		case f.memory:
			return warn("set data_dir in agent.toml to a directory on disk", "%s is in memory (tmpfs): a reboot loses all data and the agent's state", f.dir)
		}
	}
	data := facts[0]
	if len(data.split) > 0 {
		return fail("keep each instance's entire directory on one file system", "%s is a separate file system: the engine cannot rename its "+
			"new files over the old ones",
			strings.Join(data.split, ", "))
	}
	if need, asked := in.diskNeed(); need > data.free {
		return warn("give data_dir more space, or lower maxmemory", "%s has %s free; %s", data.dir, text.Bytes(data.free), asked)
	}
	return ok("%s: %s free on %s, writable", data.dir, text.Bytes(data.free), data.at)
}

// diskNeed estimates peak disk usage: an old and a new snapshot per server, plus an old and a
// rewritten AOF if enabled.
func (in *Input) diskNeed() (need int64, asked string) {
	var parts []string
	for _, i := range in.Plan.servers() {
		n := bytesOf(i.Config.WithoutChosenMemory(), "maxmemory")
		if n == 0 {
			continue
		}
		times := int64(2)
		if strings.EqualFold(i.Config.Value("appendonly"), "yes") {
			times = 4
		}
		need += times * n
		parts = append(parts, fmt.Sprintf("%s with maxmemory %s can use %s while saving", i.ID, text.Bytes(n), text.Bytes(times*n)))
	}
	return need, strings.Join(parts, ", ")
}
