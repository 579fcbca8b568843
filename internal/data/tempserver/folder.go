// Package tempserver loads data files into a temporary server so their keys can be counted and copied.
// The server listens only on a Unix socket in a private directory, runs at low priority, expires no
// keys, and exits with its parent.
package tempserver

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/sys/kernel"
)

// ErrNoRoom means the host lacks memory or disk space.
var ErrNoRoom = errors.New("the data does not fit on this host")

const (
	prefix = "redfleet-scratch-"
	// reserve is the memory and disk space to leave free.
	reserve = 256 << 20
)

// Folder is one server's temporary directory. It holds an AOF under the default names.
type Folder struct {
	// Path is accessible only to its owner.
	Path string
	// held is locked while the owning process runs.
	held *os.File
}

// NewFolder creates a directory under parent, which defaults to $TMPDIR or /var/tmp (on disk,
// unlike /tmp). It removes directories left by killed processes, since they hold plaintext data.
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
			return nil, fmt.Errorf("cannot create a directory for the scratch server: %w; set TMPDIR to a writable directory", err)
		}
		// Until it is locked, another process may remove it as a leftover.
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

// Remove deletes the directory, but not the targets of its links.
func (f *Folder) Remove() error { return errors.Join(os.RemoveAll(f.Path), f.held.Close()) }

// Fits returns ErrNoRoom if the disk lacks space for bytes.
func (f *Folder) Fits(bytes int64) error {
	var disk unix.Statfs_t
	if err := unix.Statfs(f.Path, &disk); err != nil {
		return err
	}
	if free := int64(disk.Bavail) * disk.Frsize; bytes > free-reserve {
		return fmt.Errorf("%w: the files need %s, and %s has %s free, of which %s is reserved; set TMPDIR to a directory on a larger disk",
			ErrNoRoom, mib(bytes), filepath.Dir(f.Path), mib(free), mib(reserve))
	}
	return nil
}

// freeMemory returns the memory a server may use, or half the total if the systemd unit hides
// /proc/meminfo.
func freeMemory() int64 {
	if free, err := kernel.FreeMemory(os.DirFS("/"), os.Getpid()); err == nil {
		return free - reserve
	}
	var machine unix.Sysinfo_t
	_ = unix.Sysinfo(&machine) // it fails only for a bad address
	return int64(machine.Totalram) * int64(machine.Unit) / 2
}

func mib(bytes int64) string { return fmt.Sprintf("%d MiB", (max(bytes, 0)+1<<20-1)>>20) }
