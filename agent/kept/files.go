package kept

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// maxRead exceeds any real manifest or note.
const maxRead = 1 << 20

// openRoot opens dir, which must not be a symbolic link. The functions below reject the links they
// find, and the root confines any link that appears after that check.
func openRoot(dir string) (*os.Root, error) {
	root, err := os.OpenRoot(dir + "/.") // fails on a pipe instead of blocking
	if err != nil {
		return nil, err
	}
	opened, _ := root.Stat(".")
	if named, _ := os.Lstat(dir); !os.SameFile(opened, named) {
		return nil, errors.Join(fmt.Errorf("%s %w", dir, safefile.ErrLink), root.Close())
	}
	return root, nil
}

// withSets calls do if dir has a directory of sets.
func withSets(dir string, do func(*os.Root) error) error {
	root, err := openRoot(dir)
	if err != nil {
		return ignoreMissing(err)
	}
	defer root.Close()
	if err := checkDir(root, keptDir); err != nil {
		return ignoreMissing(err)
	}
	return do(root)
}

func checkDir(root *os.Root, path string) error {
	info, err := root.Lstat(path)
	if err == nil && !info.IsDir() {
		return fmt.Errorf("%s is a symbolic link or a file: replace it with a directory", filepath.Join(root.Name(), path))
	}
	return err
}

type file struct {
	fs.FileInfo
	path string
}

// dataFiles returns the regular data files in dir, with paths relative to it.
func dataFiles(root *os.Root, dir string) (files []file, err error) {
	names := rdb.DefaultNames()
	paths, aofDir := []string{names.RDB, names.AOF}, filepath.Join(dir, names.AOFDir)
	if err := errors.Join(ignoreMissing(checkDir(root, dir)), ignoreMissing(checkDir(root, aofDir))); err != nil {
		return nil, err
	}
	entries, err := fs.ReadDir(root.FS(), aofDir)
	if ignoreMissing(err) != nil {
		return nil, err
	}
	for _, e := range entries {
		paths = append(paths, filepath.Join(names.AOFDir, e.Name()))
	}
	for _, path := range paths {
		if info, err := root.Lstat(filepath.Join(dir, path)); ignoreMissing(err) != nil {
			return nil, err
		} else if err == nil && info.Mode().IsRegular() {
			files = append(files, file{info, path})
		}
	}
	return files, nil
}

func read(root *os.Root, path string) ([]byte, error) {
	if info, err := root.Lstat(path); err == nil && !info.Mode().IsRegular() {
		return nil, &fs.PathError{Op: "read", Path: path, Err: safefile.ErrNotRegular}
	}
	f, err := root.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxRead))
}

func write(root *os.Root, path string, content []byte) error {
	f, err := root.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return errors.Join(err, chown(root, f), f.Sync(), f.Close())
}

// mkdir creates a directory unless it exists.
func mkdir(root *os.Root, path string) error {
	if err := root.Mkdir(path, 0o700); errors.Is(err, fs.ErrExist) {
		return checkDir(root, path)
	} else if err != nil {
		return err
	}
	d, err := root.OpenFile(path, syscall.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	return errors.Join(chown(root, d), d.Close())
}

// chown gives f to the owner of root, if this process is privileged.
func chown(root *os.Root, f *os.File) error {
	info, err := root.Stat(".")
	if err != nil {
		return err
	}
	if owner, ok := info.Sys().(*syscall.Stat_t); ok && os.Geteuid() == 0 {
		return f.Chown(int(owner.Uid), int(owner.Gid))
	}
	return nil
}

func syncDir(root *os.Root, path string) error {
	d, err := root.OpenFile(path, syscall.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// rename durably gives the set at path a name.
func rename(root *os.Root, path, name string) error {
	return errors.Join(root.Rename(path, filepath.Join(keptDir, name)), syncDir(root, keptDir), syncDir(root, "."))
}

// remove renames a set before deleting it, so that an interruption leaves no partial set.
func remove(root *os.Root, name string) error {
	temp := filepath.Join(keptDir, tempPrefix+rand.Text())
	if err := root.Rename(filepath.Join(keptDir, name), temp); err != nil {
		return ignoreMissing(err)
	}
	return root.RemoveAll(temp)
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
