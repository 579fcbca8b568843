package safefile

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/sys/osdep"
)

// Mkdir creates a directory with its parent's owner, unless it exists. A symbolic link at path is
// an error.
func Mkdir(path string, mode fs.FileMode) error {
	parent, err := openDir(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer parent.Close()
	at, name := int(parent.Fd()), filepath.Base(path)
	if err := unix.Mkdirat(at, name, uint32(mode.Perm())); errors.Is(err, unix.EEXIST) {
		dir, err := openDir(path)
		if err != nil {
			return err
		}
		return dir.Close()
	} else if err != nil {
		return &fs.PathError{Op: "create directory", Path: path, Err: err}
	}
	var owner unix.Stat_t
	if err := unix.Fstat(at, &owner); err != nil {
		return &fs.PathError{Op: "stat directory", Path: filepath.Dir(path), Err: err}
	}
	if int(owner.Uid) != os.Geteuid() || int(owner.Gid) != os.Getegid() {
		if err := unix.Fchownat(at, name, int(owner.Uid), int(owner.Gid), unix.AT_SYMLINK_NOFOLLOW); err != nil {
			return &fs.PathError{Op: "chown directory", Path: path, Err: err}
		}
	}
	return parent.Sync()
}

// MkdirPrivate creates and opens a directory in parent that stays the caller's. Others can pass through it, but neither
// list nor change it. The parent's owner can still replace its name, so the caller must use only the descriptor.
func MkdirPrivate(parent string) (*os.File, error) {
	in, err := openDir(parent)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	at, name := int(in.Fd()), rand.Text()
	path := filepath.Join(parent, name)
	if err := unix.Mkdirat(at, name, 0o700); err != nil {
		return nil, &fs.PathError{Op: "create directory", Path: path, Err: err}
	}
	fd, err := unix.Openat(at, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open directory", Path: path, Err: err}
	}
	var opened unix.Stat_t
	if err = unix.Fstat(fd, &opened); err == nil && int(opened.Uid) != os.Geteuid() {
		err = fs.ErrPermission // it has already been replaced
	}
	if err == nil {
		err = unix.Fchmod(fd, 0o711)
	}
	if err != nil {
		_ = unix.Close(fd)
		return nil, &fs.PathError{Op: "create directory", Path: path, Err: err}
	}
	return os.NewFile(uintptr(fd), path), nil
}

// Link hard-links a regular file to an unused name, atomically and durably. It copies instead if
// linking fails, or if the directory's owner does not own the file and so could not read it.
func Link(from, to string) error {
	source, err := Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	dir, err := openDir(filepath.Dir(to))
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := source.Sync(); err != nil {
		return err
	}
	if !sameOwner(source, dir) {
		return copyTo(source, dir, filepath.Base(to))
	}
	err = unix.Linkat(unix.AT_FDCWD, from, int(dir.Fd()), filepath.Base(to), 0)
	switch {
	case err == nil:
		return dir.Sync()
	case errors.Is(err, unix.EEXIST):
		return &fs.PathError{Op: "link", Path: to, Err: err}
	}
	return copyTo(source, dir, filepath.Base(to))
}

// Rename renames a file within its directory, replacing any existing file.
func Rename(path, name string) error {
	dir, err := openDir(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	at := int(dir.Fd())
	if err := unix.Renameat(at, filepath.Base(path), at, name); err != nil {
		return &fs.PathError{Op: "rename", Path: path, Err: err}
	}
	return dir.Sync()
}

func sameOwner(a, b *os.File) bool {
	var of, in unix.Stat_t
	return unix.Fstat(int(a.Fd()), &of) == nil && unix.Fstat(int(b.Fd()), &in) == nil && of.Uid == in.Uid
}

// SetModTime sets a file's mtime, for callers with their own clock. It does not follow a symbolic link.
func SetModTime(path string, at time.Time) error {
	times := []unix.Timespec{unix.NsecToTimespec(at.UnixNano()), unix.NsecToTimespec(at.UnixNano())}
	if err := unix.UtimesNanoAt(unix.AT_FDCWD, path, times, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return &fs.PathError{Op: "stamp", Path: path, Err: err}
	}
	return nil
}

func copyTo(source *os.File, dir *os.File, name string) error {
	temp, err := writeTemp(dir, nil, 0o600)
	if err != nil {
		return err
	}
	at := int(dir.Fd())
	err = fillFrom(source, at, temp)
	if err == nil {
		err = osdep.RenameNoReplace(at, temp, at, name)
	}
	if err != nil {
		_ = unix.Unlinkat(at, temp, 0)
		return fmt.Errorf("copy %s to %s: %w", source.Name(), filepath.Join(dir.Name(), name), err)
	}
	return dir.Sync()
}

func fillFrom(source *os.File, at int, name string) error {
	fd, err := unix.Openat(at, name, unix.O_WRONLY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	f := os.NewFile(uintptr(fd), name)
	_, err = io.Copy(f, source)
	return errors.Join(err, f.Sync(), f.Close())
}
