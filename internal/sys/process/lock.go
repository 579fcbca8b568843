package process

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// tryLock acquires a unit's lock, or returns nil, nil if it is held. Closing the file releases the
// lock unless a child inherited it.
func tryLock(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600) //nolint:gosec // the supervisor's directory plus a validated name
	if err != nil {
		return nil, fmt.Errorf("open the unit's lock: %w", err)
	}
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return nil, f.Close()
	}
	if err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return f, nil
}

// lockRecords serializes supervisors that watch the same process, so that one without the exit status cannot overwrite
// the record of the one that has it. If the directory cannot be locked, it proceeds without the lock.
func (s *Supervisor) lockRecords() (unlock func()) {
	dir, err := os.Open(s.dir)
	if err != nil {
		return func() {}
	}
	_ = unix.Flock(int(dir.Fd()), unix.LOCK_EX)
	return func() {
		_ = unix.Flock(int(dir.Fd()), unix.LOCK_UN) // a forked child may still hold the descriptor
		_ = dir.Close()
	}
}

// isLocked reports whether the lock is held, without creating the file.
func isLocked(path string) (bool, error) {
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	f, err := tryLock(path)
	if err != nil || f == nil {
		return err == nil, err
	}
	return false, f.Close()
}

// lockHolders lists the processes that inherited a lock: the unit's main process, which is the session
// leader, and its children. Supervisors are excluded because their descriptors are close-on-exec.
type lockHolders struct {
	leader int
	others []int
}

// findHolders scans /proc for processes that inherited the lock.
func findHolders(path string) (lockHolders, error) {
	lock, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return lockHolders{}, nil
	}
	if err != nil {
		return lockHolders{}, fmt.Errorf("stat the unit's lock: %w", err)
	}
	procs, err := procfs.AllProcs()
	if err != nil {
		return lockHolders{}, fmt.Errorf("find the holder of %s: %w", path, err)
	}
	var h lockHolders
	for _, p := range procs {
		if !inheritedLock(p.PID, lock) {
			continue
		}
		stat, err := p.Stat()
		switch {
		case err != nil: // the process exited
		case stat.Session == p.PID:
			h.leader = p.PID
		default:
			h.others = append(h.others, p.PID)
		}
	}
	return h, nil
}

// inheritedLock reports whether pid has file open without close-on-exec. Other users' processes are
// unreadable, but cannot be ours.
func inheritedLock(pid int, file fs.FileInfo) bool {
	dir := filepath.Join("/proc", strconv.Itoa(pid), "fd")
	fds, _ := os.ReadDir(dir)
	return slices.ContainsFunc(fds, func(fd fs.DirEntry) bool {
		open, err := os.Stat(filepath.Join(dir, fd.Name()))
		return err == nil && os.SameFile(open, file) && survivesExec(pid, fd.Name())
	})
}

// survivesExec reports whether a process has a descriptor open without close-on-exec.
func survivesExec(pid int, fd string) bool {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return false
	}
	info, err := p.FDInfo(fd)
	if err != nil {
		return false
	}
	flags, _ := strconv.ParseUint(info.Flags, 8, 64) // 0 if the kernel shows none
	return flags&unix.O_CLOEXEC == 0
}
