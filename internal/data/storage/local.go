package storage

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Files are written under tempPrefix and renamed when complete. A temporary file that is unmodified
// for the abandoned period is deleted by the next removal in its directory.
const (
	tempPrefix     = ".part-"
	abandonedAfter = time.Hour
)

// localDir is a store in a local directory.
type localDir struct {
	root, fstab string

	once  sync.Once
	point string

	sweeper sweeper
}

// check verifies that the store exists and is mounted. It runs before every call, because a disk
// can be unmounted at any time.
func (d *localDir) check(context.Context) error {
	info, err := os.Stat(d.root)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("directory %s does not exist; mount its disk, or create it for a new store", d.root)
	case err != nil:
		return advise(err)
	case !info.IsDir():
		return fmt.Errorf("%s is a file; specify a directory", d.root)
	}
	if point := unmounted(d.fstab, d.root); point != "" {
		return fmt.Errorf("%s lists %s, but it is not mounted; run `mount %s`", d.fstab, point, point)
	}
	point := mountPoint(d.root, info)
	if d.once.Do(func() { d.point = point }); len(point) < len(d.point) {
		return fmt.Errorf("%s is no longer mounted; mount it again", d.point)
	}
	return nil
}

// mountPoint returns the topmost ancestor of dir on the same file system. Unlike the device number,
// it is stable across remounts.
func mountPoint(dir string, of fs.FileInfo) string {
	for ; dir != "/"; dir = path.Dir(dir) {
		if above, err := os.Stat(path.Dir(dir)); err != nil || device(above) != device(of) {
			break
		}
	}
	return dir
}

func device(info fs.FileInfo) uint64 {
	st, _ := info.Sys().(*syscall.Stat_t)
	return uint64(st.Dev) //nolint:unconvert // narrower on macOS
}

// unmounted returns an fstab(5) mount point at or above dir that is not mounted, or "".
func unmounted(fstab, dir string) string {
	points := func(file string, column int) (found []string) {
		text, _ := os.ReadFile(file) //nolint:gosec // the file is optional
		for line := range strings.Lines(string(text)) {
			if fields := strings.Fields(line); len(fields) > column && !strings.HasPrefix(fields[0], "#") {
				found = append(found, path.Clean(strings.ReplaceAll(fields[column], `\040`, " ")))
			}
		}
		return found
	}
	for _, point := range points(fstab, 1) {
		if !strings.HasPrefix(dir+"/", point+"/") {
			continue
		}
		real, err := filepath.EvalSymlinks(point)
		if mounted := points("/proc/self/mountinfo", 4); err == nil && len(mounted) > 0 && !slices.Contains(mounted, real) {
			return point
		}
	}
	return ""
}

// advise adds a suggested fix to a file system error.
func advise(err error) error {
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return fmt.Errorf("%w; free up disk space, or keep fewer backups", err)
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w; give this user read and write access to the directory (for a coordinator, see docs/guides/backup.md)", err)
	}
	return err
}

func (d *localDir) put(ctx context.Context, name string, content *putReader, _ int64) error {
	if err := d.check(ctx); err != nil {
		return err
	}
	file := path.Join(d.root, name)
	temp, err := d.create(path.Dir(file))
	if errors.Is(err, fs.ErrNotExist) { // a concurrent removal deleted the empty directory
		temp, err = d.create(path.Dir(file))
	}
	if err != nil {
		return advise(err)
	}
	if _, err = io.CopyBuffer(struct{ io.Writer }{temp}, content, make([]byte, 256<<10)); err == nil {
		err = temp.Sync()
	}
	if err = cmp.Or(err, temp.Close(), ctx.Err()); err == nil {
		err = os.Rename(temp.Name(), file)
	}
	if err != nil {
		_ = os.Remove(temp.Name())
		return advise(err)
	}
	return advise(syncDir(path.Dir(file)))
}

func (d *localDir) create(dir string) (*os.File, error) {
	root, err := os.Stat(d.root)
	if err != nil {
		return nil, err
	}
	if err := d.makeDir(dir, root.Mode()); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(path.Join(dir, tempPrefix+rand.Text()), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600) //nolint:gosec // in the store
	if err == nil {
		_ = file.Chmod(root.Mode().Perm() & 0o664) // some file systems do not support modes
	}
	return file, err
}

// makeDir creates dir and its parents with the root's mode, ignoring the umask, so that a
// coordinator and an operator can share a store through its Unix group.
func (d *localDir) makeDir(dir string, mode fs.FileMode) error {
	if _, err := os.Stat(dir); dir == d.root || !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := d.makeDir(path.Dir(dir), mode); err != nil {
		return err
	}
	if err := os.Mkdir(dir, mode.Perm()); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if info, err := os.Stat(dir); err == nil && info.Mode().Perm() != mode.Perm() {
		_ = os.Chmod(dir, mode&(fs.ModePerm|fs.ModeSetgid)) // if a sandbox forbids this, the umask applies
	}
	return syncDir(path.Dir(dir))
}

func syncDir(dir string) error {
	d, err := os.Open(dir) //nolint:gosec // in the store
	if err != nil {
		return err
	}
	defer d.Close()
	if err := d.Sync(); !errors.Is(err, syscall.EINVAL) { // EINVAL: unsupported and unnecessary, as on SMB
		return err
	}
	return nil
}

func (d *localDir) get(ctx context.Context, name string) (io.ReadCloser, error) {
	if err := d.check(ctx); err != nil {
		return nil, err
	}
	file, err := os.Open(path.Join(d.root, name)) //nolint:gosec // in the store
	if err != nil {
		return nil, advise(err)
	}
	return file, nil
}

func (d *localDir) list(ctx context.Context, dir string, found func(Object)) error {
	if err := d.check(ctx); err != nil {
		return err
	}
	return advise(walk(dir, func(dir string) ([]fs.FileInfo, error) { return readDir(path.Join(d.root, dir)) }, found))
}

func readDir(dir string) ([]fs.FileInfo, error) {
	d, err := os.Open(dir) //nolint:gosec // in the store
	if err != nil {
		return nil, err
	}
	defer d.Close()
	return d.Readdir(0)
}

// walk calls found for each object under dir.
func walk(dir string, read func(dir string) ([]fs.FileInfo, error), found func(Object)) error {
	entries, err := read(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		switch name := path.Join(dir, e.Name()); {
		case err != nil:
		case e.IsDir():
			if err = markUnreadable(walk(name, read, found)); errors.Is(err, ErrUnreadable) {
				found(Object{Name: name, Err: advise(err)})
				err = nil
			}
		case e.Mode().IsRegular() && !strings.HasPrefix(e.Name(), tempPrefix):
			found(Object{Name: name, Size: e.Size(), Written: e.ModTime()})
		}
	}
	return err
}

func (d *localDir) remove(ctx context.Context, name string) error {
	if err := d.check(ctx); err != nil {
		return err
	}
	if err := os.Remove(path.Join(d.root, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return advise(err)
	}
	// Sync, because callers rely on a manifest being removed before the objects that it lists.
	if err := syncDir(path.Dir(path.Join(d.root, name))); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	d.sweeper.sweep(d.root, name, readDir, os.Remove)
	return nil
}

func (d *localDir) close() {}

// sweeper deletes abandoned temporary files and empty parent directories after a removal.
type sweeper struct {
	mu sync.Mutex
	// last and when record the latest sweep, to avoid rescanning a directory for every object.
	last string
	when time.Time
}

func (s *sweeper) sweep(root, name string, read func(string) ([]fs.FileInfo, error), remove func(string) error) {
	dir := path.Dir(path.Join(root, name))
	s.mu.Lock()
	due := dir != s.last || time.Since(s.when) > abandonedAfter
	if due {
		s.last, s.when = dir, time.Now()
	}
	s.mu.Unlock()
	if due {
		entries, _ := read(dir)
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), tempPrefix) && time.Since(e.ModTime()) > abandonedAfter {
				_ = remove(path.Join(dir, e.Name()))
			}
		}
	}
	for dir != root && remove(dir) == nil {
		dir = path.Dir(dir)
	}
}
