package apply

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

var errHardLink = errors.New("has another hard link")

// chownData chowns a backup that root placed in dir, which the engine would load and then fail to
// write to. Hard-linked files are left unchanged.
func (a *Applier) chownData(dir string) error {
	for _, data := range dataNames() {
		if err := a.chownTree(filepath.Join(dir, data)); err != nil && !errors.Is(err, errHardLink) {
			return err
		}
	}
	return nil
}

// chownTree recursively chowns path to the instance user. It follows no symlinks, and refuses hard
// links, which may be another user's files.
func (a *Applier) chownTree(path string) error {
	return a.walkNotOwned(path, func(dir *os.Root, name string) error { return dir.Lchown(name, a.Owner.UID, a.Owner.GID) })
}

// walkNotOwned calls do for everything under path not owned by the instance user. It stays within path's directory, even
// if that user replaces a subdirectory with a symlink meanwhile. A missing path is not an error.
func (a *Applier) walkNotOwned(path string, do func(dir *os.Root, name string) error) error {
	if _, err := os.Lstat(path); a.Owner == nil || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	dir, err := os.OpenRoot(filepath.Dir(path) + "/.") // fails on a pipe instead of blocking
	if err != nil {
		return err
	}
	defer dir.Close()
	return a.walkEntry(dir, filepath.Base(path), path, do)
}

// walkEntry does the work of walkNotOwned for one entry of dir. path names it in errors.
func (a *Applier) walkEntry(dir *os.Root, name, path string, do func(dir *os.Root, name string) error) error {
	info, err := dir.Lstat(name)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if st, _ := info.Sys().(*syscall.Stat_t); int(st.Uid) != a.Owner.UID || int(st.Gid) != a.Owner.GID {
		if info.Mode().IsRegular() && st.Nlink > 1 {
			return fmt.Errorf("%s %w, so its owner is not changed to the instance user; remove the other link", path, errHardLink)
		}
		if err := do(dir, name); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	if !info.IsDir() {
		return nil
	}
	sub, err := dir.OpenRoot(name + "/.")
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	defer sub.Close()
	entries, err := fs.ReadDir(sub.FS(), ".")
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	for _, e := range entries {
		if err := a.walkEntry(sub, e.Name(), filepath.Join(path, e.Name()), do); err != nil {
			return err
		}
	}
	return nil
}
