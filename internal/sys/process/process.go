// Package process supervises processes without systemd, in the lab and in containers.
//
// A process outlives its supervisor: it runs in its own session and logs to a file rather than a
// pipe. A new Supervisor on the same directory adopts it (promise fail-static).
//
// Two files in that directory associate a process with its unit:
//
//   - <name>.lock is locked with flock before the fork and inherited by the process. The kernel
//     releases it when the last holder exits, so a supervisor crash cannot lead to a duplicate
//     process.
//   - <name>.json records the PID, start time and boot ID. If the supervisor died before writing
//     it, the next one finds the lock holder and writes the record.
//
// Arguments and environment cannot identify a process, because redis-server overwrites both with
// its title.
package process

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Errors for use with errors.Is.
var (
	// ErrStillRunning means that the process did not exit in time. It was not killed (hazard D2).
	ErrStillRunning = errors.New("process is still running")
	// ErrNoProgram means that the unit's binary is missing or not executable.
	ErrNoProgram = errors.New("binary cannot be run")
	// ErrClosed is returned after Close.
	ErrClosed = errors.New("supervisor is closed")
)

// exitsBuffer is the capacity of Exits. When it is full, senders block rather than drop events.
const exitsBuffer = 64

// Supervisor starts, stops and watches the units recorded in one directory. It is safe for
// concurrent use. Several Supervisors, even in different processes, can share a directory.
type Supervisor struct {
	dir   string
	log   logrus.FieldLogger
	exits chan fleet.InstanceID
	done  chan struct{}
	watch sync.WaitGroup

	mu     sync.Mutex
	closed bool
	units  map[fleet.InstanceID]*unit
}

// unit is what one supervisor knows of a unit.
type unit struct {
	// op holds a token while a Start or Forget works on the unit.
	op chan struct{}

	mu sync.Mutex
	// proc is the watched process, or nil if none is known to run.
	proc *watchedProcess
}

// New creates dir if needed and watches the running processes recorded there. It starts and stops
// nothing. Read errors are logged, and returned by later calls for the affected unit.
func New(dir string, log logrus.FieldLogger) *Supervisor {
	s := &Supervisor{
		dir: dir, log: log,
		exits: make(chan fleet.InstanceID, exitsBuffer),
		done:  make(chan struct{}),
		units: map[fleet.InstanceID]*unit{},
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		log.WithError(err).Error("cannot create the directory for process records")
		return s
	}
	names, err := s.List()
	if err != nil {
		log.WithError(err).Error("cannot list the process records")
		return s
	}
	for _, name := range names {
		if _, err := s.find(name); err != nil {
			log.WithError(err).WithField("unit", name).Error("cannot determine whether the unit is running")
		}
	}
	return s
}

// Exits returns a channel of started or adopted units whose process has exited or begun to shut
// down. Close closes it.
func (s *Supervisor) Exits() <-chan fleet.InstanceID { return s.exits }

// List returns all recorded units, running or not, sorted by name.
func (s *Supervisor) List() ([]fleet.InstanceID, error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, fmt.Errorf("list units: %w", err)
	}
	seen := map[fleet.InstanceID]bool{}
	for _, e := range entries {
		for _, suffix := range []string{recordSuffix, lockSuffix} {
			if name, ok := strings.CutSuffix(e.Name(), suffix); ok && validName(fleet.InstanceID(name)) {
				seen[fleet.InstanceID(name)] = true
			}
		}
	}
	names := slices.AppendSeq(make([]fleet.InstanceID, 0, len(seen)), maps.Keys(seen))
	slices.Sort(names)
	return names, nil
}

// Status returns whether the unit is running and how it last exited. A unit that was never started
// is inactive.
//
// As in systemd, exit status 0, SIGTERM, SIGINT, SIGHUP and SIGPIPE leave the unit inactive, and
// anything else leaves it failed. Only the parent learns the exit status, so for an adopted process
// Exit is empty and the unit is failed unless Stop was called.
func (s *Supervisor) Status(ctx context.Context, name fleet.InstanceID) (fleet.UnitStatus, error) {
	if err := ctx.Err(); err != nil {
		return fleet.UnitStatus{}, err
	}
	proc, err := s.find(name)
	if err != nil {
		return fleet.UnitStatus{}, err
	}
	if proc != nil {
		return fleet.UnitStatus{
			State: fleet.UnitActive, PID: proc.id.PID, Invocation: proc.id.String(),
		}, nil
	}
	rec, found, err := readRecord(s.recordPath(name))
	if err != nil || !found {
		return fleet.UnitStatus{State: fleet.UnitInactive}, err
	}
	return rec.status(), nil
}

// Close stops watching and waits for the supervisor's goroutines. Processes keep running. It is
// idempotent.
func (s *Supervisor) Close() error {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return nil
	}
	s.closed = true
	close(s.done)
	units := make([]*unit, 0, len(s.units))
	for _, u := range s.units {
		units = append(units, u)
	}
	s.mu.Unlock()
	for _, u := range units {
		u.mu.Lock()
		if u.proc != nil {
			u.proc.release()
		}
		u.mu.Unlock()
	}
	s.watch.Wait()
	close(s.exits)
	return nil
}

// unit returns the entry for name, creating it if needed.
func (s *Supervisor) unit(name fleet.InstanceID) (*unit, error) {
	if !validName(name) {
		return nil, fmt.Errorf("invalid unit name %q: use letters, digits, dots, underscores and dashes, and no leading dot", name)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, ErrClosed
	}
	u := s.units[name]
	if u == nil {
		u = &unit{op: make(chan struct{}, 1)}
		s.units[name] = u
	}
	return u, nil
}

// validName reports whether name is safe as a file name.
func validName(name fleet.InstanceID) bool {
	if name == "" || name[0] == '.' {
		return false
	}
	for _, c := range name {
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '-', c == '_', c == '.':
		default:
			return false
		}
	}
	return true
}
