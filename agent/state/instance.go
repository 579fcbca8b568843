package state

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/fleet"
)

// UpdateInstance applies edit to an instance's stored state. A file lock prevents lost updates
// between the agent and the boot fence, which are separate processes.
func UpdateInstance[T comparable](s *Store, id fleet.InstanceID, edit func(*T)) (T, error) {
	var v T
	lock, err := os.OpenFile(filepath.Join(s.dir, instanceFile(id)+".lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return v, fmt.Errorf("cannot save the agent's state: %w", err)
	}
	defer lock.Close() // releases the lock
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return v, fmt.Errorf("cannot lock %s: %w", lock.Name(), err)
	}
	if _, err := s.Instance(id, &v); err != nil {
		return v, err
	}
	before := v
	edit(&v)
	if v == before {
		return v, nil
	}
	return v, s.write(instanceFile(id), v)
}

// SyncInstances syncs the instances directory so that its files, already synced when written,
// survive a power loss.
func (s *Store) SyncInstances() error {
	dir, err := os.Open(filepath.Join(s.dir, "instances"))
	if err != nil {
		return fmt.Errorf("cannot sync the agent's state: %w", err)
	}
	defer dir.Close()
	if err := dir.Sync(); err != nil {
		return fmt.Errorf("cannot sync the agent's state: %w", err)
	}
	return nil
}

// downRecord records when an instance went down, on the monotonic clock (hazard M6).
type downRecord struct {
	// Since is valid only within the boot identified by Boot.
	Boot  string        `json:"boot"`
	Since time.Duration `json:"since"`
}

// NoteDown records that an instance is down, so that short-lived processes can measure the
// downtime. It keeps an existing record from the current boot.
func (s *Store) NoteDown(id fleet.InstanceID) error {
	now, err := s.clock()
	if err != nil {
		return err
	}
	if noted, _ := s.recordedDowntime(id, now); noted {
		return nil
	}
	return s.write(downFile(id), now)
}

// DownFor returns the time since the first NoteDown of this boot, excluding time suspended, or 0 if
// there was none.
func (s *Store) DownFor(id fleet.InstanceID) (time.Duration, error) {
	now, err := s.clock()
	if err != nil {
		return 0, err
	}
	_, since := s.recordedDowntime(id, now)
	return since, nil
}

// recordedDowntime returns the recorded downtime. A damaged record counts as missing, since underestimating is
// safer.
func (s *Store) recordedDowntime(id fleet.InstanceID, now downRecord) (bool, time.Duration) {
	var before downRecord
	found, err := s.read(downFile(id), &before)
	if err != nil || !found || before.Boot != now.Boot || before.Since > now.Since {
		return false, 0
	}
	return true, now.Since - before.Since
}

// Clock returns the boot ID and the monotonic time.
type Clock func() (boot string, since time.Duration, err error)

// clock reads the monotonic clock and which boot it belongs to.
func (s *Store) clock() (downRecord, error) {
	if s.Clock != nil {
		boot, since, err := s.Clock()
		return downRecord{Boot: boot, Since: since}, err
	}
	boot, err := s.bootID()
	if err != nil {
		return downRecord{}, err
	}
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		return downRecord{}, fmt.Errorf("cannot read the monotonic clock: %w", err)
	}
	return downRecord{Boot: boot, Since: time.Duration(ts.Nano())}, nil
}

func (s *Store) bootID() (string, error) {
	if known := s.boot.Load(); known != nil {
		return *known, nil
	}
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", fmt.Errorf("cannot read the boot ID: %w", err)
	}
	id := strings.TrimSpace(string(b))
	s.boot.Store(&id)
	return id, nil
}

// Boot returns the host's boot ID.
func (s *Store) Boot() (string, error) {
	now, err := s.clock()
	return now.Boot, err
}

// SinceBoot returns the time on the host's monotonic clock.
func (s *Store) SinceBoot() (time.Duration, error) {
	now, err := s.clock()
	return now.Since, err
}

// ClearDown deletes the record made by NoteDown before the instance starts.
func (s *Store) ClearDown(id fleet.InstanceID) error {
	err := os.Remove(filepath.Join(s.dir, downFile(id)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func downFile(id fleet.InstanceID) string {
	return filepath.Join("instances", string(id)+".down.json")
}
