package process

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/fleet"
)

// killOrphans kills a unit's orphaned AOF rewrite and diskless sync children. The latter hang if
// they hold both ends of their pipe. A BGSAVE child is spared: it renames its snapshot itself, and
// may hold the newest data.
func (s *Supervisor) killOrphans(name fleet.InstanceID) error {
	path := s.lockPath(name)
	h, err := findHolders(path)
	if err != nil || h.leader != 0 {
		return err
	}
	var failed []error
	for _, pid := range h.others {
		failed = append(failed, killIfUseless(pid, path))
	}
	return errors.Join(failed...)
}

func killIfUseless(pid int, lock string) error {
	id, err := identify(pid)
	if errors.Is(err, errGone) {
		return nil
	}
	if err != nil {
		return err
	}
	w, err := openProcess(id)
	if errors.Is(err, errGone) {
		return nil
	}
	if err != nil {
		return err
	}
	defer w.release()
	// Recheck now that the pidfd guards against PID reuse.
	file, err := os.Stat(lock)
	if err != nil || !inheritedLock(pid, file) || !isUseless(pid) {
		return err
	}
	if err := w.signal(unix.SIGKILL); err != nil {
		return fmt.Errorf("kill process %d, left over from the unit's previous run: %w", pid, err)
	}
	return nil
}

// isUseless reports whether the process title is like redis-aof-rewrite or redis-rdb-to-slaves.
func isUseless(pid int) bool {
	title, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cmdline")
	return err == nil && (bytes.Contains(title, []byte("-aof-rewrite")) || bytes.Contains(title, []byte("-rdb-to-")))
}
