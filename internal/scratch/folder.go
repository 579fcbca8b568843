// Package scratch has an installed engine load data files, so that their keys can be counted and copied. The server listens
// only on a unix socket in a private folder, has a low priority, expires no key, and ends with the process that started it.
package scratch

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/kernel"
)

// ErrNoRoom: this machine's memory or disk cannot hold the data.
var ErrNoRoom = errors.New("this machine has no room for the data")

const (
	prefix = "redfleet-scratch-"
	// reserve is left to the machine, of memory and of disk.
	reserve = 256 << 20
)

// Folder is where the files for one server are put: an append-only folder by the engine's usual names.
type Folder struct {
	// Path is for its owner alone.
	Path string
	// held has the lock that tells that the owner lives.
	held *os.File
}

// NewFolder makes one below parent; empty means $TMPDIR, or /var/tmp, which unlike /tmp is on a disk. It removes those
// whose owner was killed, since they hold data in clear.
func NewFolder(parent string) (*Folder, error) {
	parent, err := filepath.Abs(cmp.Or(parent, os.Getenv("TMPDIR"), "/var/tmp"))
	if err != nil {
		return nil, err
	}
	entries, _ := os.ReadDir(parent)
	for _, e := range entries {
		if ours, _ := filepath.Match(prefix+"[0-9]*", e.Name()); ours && e.IsDir() {
			if left, err := hold(filepath.Join(parent, e.Name())); err == nil {
				_ = left.Remove()
			}
		}
	}
	for attempt := 0; ; attempt++ {
		path, err := os.MkdirTemp(parent, prefix)
		if err != nil {
			return nil, fmt.Errorf("make a folder for a scratch server: %w; set TMPDIR to a folder that can be written", err)
		}
		// Before it is held, somebody else can take it for left over.
		if f, err := hold(path); err == nil || attempt == 3 {
			return f, err
		}
	}
}

func hold(path string) (*Folder, error) {
	held, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	var stat unix.Stat_t
	if err = unix.Flock(int(held.Fd()), unix.LOCK_EX|unix.LOCK_NB); err == nil {
		err = unix.Lstat(path, &stat)
	}
	if err == nil && int(stat.Uid) != os.Geteuid() {
		err = os.ErrPermission
	}
	if err != nil {
		_ = held.Close()
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return &Folder{Path: path, held: held}, nil
}

// Remove takes the folder away. Files that it links to stay.
func (f *Folder) Remove() error { return errors.Join(os.RemoveAll(f.Path), f.held.Close()) }

// Fits refuses files of so many bytes where the disk cannot hold them.
func (f *Folder) Fits(bytes int64) error {
	var disk unix.Statfs_t
	if err := unix.Statfs(f.Path, &disk); err != nil {
		return err
	}
	if free := int64(disk.Bavail) * disk.Frsize; bytes > free-reserve {
		return fmt.Errorf("%w: its files take %s, and %s has %s free, of which %s are to stay so; set TMPDIR to a folder on a larger disk",
			ErrNoRoom, mib(bytes), filepath.Dir(f.Path), mib(free), mib(reserve))
	}
	return nil
}

// freeMemory is what a server may take. Where a unit hides /proc/meminfo, that is half of all there is.
func freeMemory() int64 {
	if free, err := kernel.FreeMemory(os.DirFS("/"), os.Getpid()); err == nil {
		return free - reserve
	}
	var machine unix.Sysinfo_t
	_ = unix.Sysinfo(&machine) // it fails only for a bad address
	return int64(machine.Totalram) * int64(machine.Unit) / 2
}

func mib(bytes int64) string { return fmt.Sprintf("%d MiB", (max(bytes, 0)+1<<20-1)>>20) }
