// Package tempserver loads data files into a temporary server so their keys can be counted and copied.
// The server listens only on a Unix socket in a private directory, runs at low priority, expires no
// keys, and exits with its parent.
package tempserver

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/sys/kernel"
	"github.com/redfleet/redfleet/internal/sys/osdep"
	"github.com/redfleet/redfleet/internal/text"
)

// ErrNoSpace means the host lacks memory or disk space.
var ErrNoSpace = errors.New("the data does not fit on this host")

const (
	dirPrefix = "redfleet-scratch-"
	// maxReserve is the memory and disk space to leave free on a host.
	maxReserve = 256 << 20
)

// reserveOf returns how much of a capacity to leave free. A small container has less than maxReserve in all.
func reserveOf(capacity int64) int64 { return min(maxReserve, capacity/16) }

// Dir is one server's temporary directory. It holds an AOF under the default names.
type Dir struct {
	// Path is accessible only to its owner.
	Path string
	// handle is locked while the owning process runs.
	handle *os.File

	// Snapshot is set by Split. It reads from whole. stamp and logSize describe whole and the commands at that time.
	Snapshot *keycopy.Snapshot
	whole    *os.File
	stamp    fileStamp
	logSize  int64
	// HoldsSnapshot is set if Snapshot occupies disk space that loading it into a server would have freed.
	HoldsSnapshot bool
	// Extract is set by StartExtract.
	Extract *rdb.Extract
}

// NewDir creates a directory under parent, which defaults to $TMPDIR or /var/tmp (on disk,
// unlike /tmp). It removes directories left by killed processes, since they hold plaintext data.
func NewDir(parent string) (*Dir, error) {
	parent, err := filepath.Abs(cmp.Or(parent, os.Getenv("TMPDIR"), "/var/tmp"))
	if err != nil {
		return nil, err
	}
	entries, _ := os.ReadDir(parent)
	for _, e := range entries {
		if ours, _ := filepath.Match(dirPrefix+"[0-9]*", e.Name()); ours && e.IsDir() {
			if left, err := lockDir(filepath.Join(parent, e.Name())); err == nil {
				_ = left.Remove()
			}
		}
	}
	for attempt := 0; ; attempt++ {
		path, err := os.MkdirTemp(parent, dirPrefix)
		if err != nil {
			return nil, fmt.Errorf("cannot create a directory for the scratch server: %w; set TMPDIR to a writable directory", err)
		}
		// Until it is locked, another process may remove it as a leftover.
		if d, err := lockDir(path); err == nil || attempt == 3 {
			return d, err
		}
	}
}

func lockDir(path string) (*Dir, error) {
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
	return &Dir{Path: path, handle: held}, nil
}

// Remove deletes the directory, but not the targets of its links.
func (d *Dir) Remove() error {
	if d.whole != nil {
		_ = d.whole.Close() // it was only read
	}
	return errors.Join(os.RemoveAll(d.Path), d.handle.Close())
}

// Fits returns ErrNoSpace if the disk lacks space for bytes.
func (d *Dir) Fits(bytes int64) error {
	var disk unix.Statfs_t
	if err := unix.Statfs(d.Path, &disk); err != nil {
		return err
	}
	reserve := reserveOf(int64(disk.Blocks) * osdep.BlockSize(&disk))
	if free := int64(disk.Bavail) * osdep.BlockSize(&disk); bytes > free-reserve {
		return fmt.Errorf("%w: the files need %s, and %s has %s free, of which %s is reserved; set TMPDIR to a directory on a larger disk",
			ErrNoSpace, text.Bytes(bytes), filepath.Dir(d.Path), text.Bytes(max(free, 0)), text.Bytes(reserve))
	}
	return nil
}

// freeMemory returns the memory a server may use, or half the total if the systemd unit hides
// /proc/meminfo.
func freeMemory(root fs.FS) int64 {
	free, err := kernel.FreeMemory(root, os.Getpid())
	if err != nil {
		return osdep.TotalMemory() / 2
	}
	reserve := int64(maxReserve)
	for _, dir := range kernel.Cgroups(root, os.Getpid()) {
		text, _ := fs.ReadFile(root, dir+"/memory.max") // a missing file means no limit
		if limit, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil {
			reserve = min(reserve, reserveOf(limit))
		}
	}
	return free - reserve
}
