package kept

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/sys/osdep"
)

const (
	maxSets = 3
	maxAge  = 7 * 24 * time.Hour
	// maxReserve caps the tenth of the file system that stays free, because a large shared disk can
	// have less than that and still plenty for the server.
	maxReserve = 1 << 30
	// abandonedAfter is the age at which a temporary set is attributed to an interrupted call.
	abandonedAfter = time.Minute
)

type set struct {
	name string
	// at is zero for the pending set.
	at time.Time
	// frees is the size of the files that the server no longer uses.
	frees int64
	// lost is set if the set has writes that a sync is known to have discarded.
	lost bool
}

// space has the sizes of the file system, its free space and the server's data files, in bytes.
type space struct{ total, free, live int64 }

// surplus returns the names of the sets to delete. The sets are ordered oldest first, with the
// pending one last. The server needs room for a snapshot and an AOF rewrite. A set that would add
// at most 1% to the free space is not deleted for space. Only other sets with lost writes displace one that has them.
func surplus(sets []set, s space, now time.Time) (names []string) {
	var precautions, withLosses []set
	for i, c := range sets {
		newer := slices.DeleteFunc(slices.Clone(sets[i+1:]), func(n set) bool { return n.name == pending || c.lost && !n.lost })
		switch {
		case c.name != pending && (len(newer) >= maxSets || now.Sub(c.at) > maxAge):
			names, s.free = append(names, c.name), s.free+c.frees
		case c.lost:
			withLosses = append(withLosses, c)
		default:
			precautions = append(precautions, c)
		}
	}
	for _, c := range slices.Concat(precautions, withLosses) {
		if s.free < max(2*s.live, min(s.total/10, maxReserve)) && c.frees > s.free/100 {
			names, s.free = append(names, c.name), s.free+c.frees
		}
	}
	return names
}

// Prune deletes the sets that are too many, too old or in the way of the server, and returns their
// paths. It reads only metadata, and can be called every second.
func Prune(dir string, now time.Time) (removed []string, err error) {
	err = withSets(dir, func(root *os.Root) error {
		entries, err := fs.ReadDir(root.FS(), keptDir)
		if err != nil || len(entries) == 0 {
			return err
		}
		var disk unix.Statfs_t
		if err := unix.Statfs(dir, &disk); err != nil {
			return &fs.PathError{Op: "statfs", Path: dir, Err: err}
		}
		s := space{total: int64(disk.Blocks) * osdep.BlockSize(&disk), free: int64(disk.Bavail) * osdep.BlockSize(&disk)}
		live, err := dataFiles(root, ".")
		s.live = sizeWithout(live, nil)
		var sets []set
		for _, e := range entries { // sorted by name, which puts the pending set last
			path := filepath.Join(keptDir, e.Name())
			if at, bad := time.Parse(nameLayout, e.Name()); e.IsDir() && (bad == nil || e.Name() == pending) {
				files, errSet := dataFiles(root, path)
				_, noMark := root.Lstat(filepath.Join(path, precautionFile))
				lost := e.Name() != pending && noMark != nil
				sets, err = append(sets, set{e.Name(), at, sizeWithout(files, live), lost}), errors.Join(err, errSet)
			} else if info, _ := root.Lstat(path); strings.HasPrefix(e.Name(), tempPrefix) && info != nil &&
				now.Sub(info.ModTime()).Abs() > abandonedAfter {
				err = errors.Join(err, root.RemoveAll(path))
			}
		}
		for _, name := range surplus(sets, s, now) {
			if errSet := remove(root, name); errSet != nil {
				return errors.Join(err, errSet)
			}
			removed = append(removed, filepath.Join(dir, keptDir, name))
		}
		return err
	})
	return removed, err
}

// sizeWithout returns the size of the files that are not links to any of others.
func sizeWithout(files, others []file) (size int64) {
	for _, f := range files {
		if !slices.ContainsFunc(others, func(o file) bool { return os.SameFile(f.FileInfo, o.FileInfo) }) {
			size += f.Size()
		}
	}
	return size
}
