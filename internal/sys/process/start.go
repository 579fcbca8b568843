package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/osdep"
)

// lockRetryInterval is the retry interval for a held lock.
const lockRetryInterval = 10 * time.Millisecond

// Start runs the unit detached, with umask 077 (hazard S2) and its output appended to u.Log. It
// does nothing if the unit is running, even with different arguments.
//
// Success means only that the process was created; an immediate failure appears in Status and
// Exits. ErrNoProgram means that nothing was started. If a child of the previous process remains,
// such as a background save, Start waits for it until ctx is done.
func (s *Supervisor) Start(ctx context.Context, u fleet.Unit) error {
	if err := Check(u); err != nil {
		return fmt.Errorf("start %s: %w", u.Name, err)
	}
	if u.Log == "" {
		return fmt.Errorf("start %s: the unit has no log file", u.Name)
	}
	entry, err := s.unit(u.Name)
	if err != nil {
		return fmt.Errorf("start %s: %w", u.Name, err)
	}
	select {
	case entry.op <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("start %s: %w", u.Name, ctx.Err())
	}
	defer func() { <-entry.op }()
	lock, err := s.acquireLock(ctx, u.Name)
	if err != nil {
		return fmt.Errorf("start %s: %w", u.Name, err)
	}
	if lock == nil {
		return nil
	}
	// The process has inherited the lock; our copy must not keep it.
	defer func() { _ = lock.Close() }()
	if err := s.run(u, entry, lock); err != nil {
		return fmt.Errorf("start %s: %w", u.Name, err)
	}
	return nil
}

// Check validates a unit's binary and working directory. It returns ErrNoProgram for an unusable
// binary.
func Check(u fleet.Unit) error {
	if len(u.Argv) == 0 || !filepath.IsAbs(u.Argv[0]) {
		return fmt.Errorf("%w: %q is not an absolute path", ErrNoProgram, u.Argv)
	}
	program := u.Argv[0]
	info, err := os.Stat(program)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", ErrNoProgram, err)
	case info.IsDir():
		return fmt.Errorf("%w: %s is a directory", ErrNoProgram, program)
	}
	if err := unix.Access(program, unix.X_OK); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrNoProgram, program, err)
	}
	if info, err := os.Stat(u.Dir); err != nil || !info.IsDir() {
		return fmt.Errorf("working directory %q: %w", u.Dir, errors.Join(err, checkIsDir(info)))
	}
	return nil
}

func checkIsDir(info os.FileInfo) error {
	if info == nil || info.IsDir() {
		return nil
	}
	return errors.New("not a directory")
}

// acquireLock acquires the unit's lock. It returns nil, nil if the unit is running.
func (s *Supervisor) acquireLock(ctx context.Context, name fleet.InstanceID) (*os.File, error) {
	tick := time.NewTicker(lockRetryInterval)
	defer tick.Stop()
	for try := 0; ; try++ {
		proc, err := s.find(name)
		if err != nil || proc != nil {
			return nil, err
		}
		lock, err := tryLock(s.lockPath(name))
		if err != nil || lock != nil {
			return lock, err
		}
		if try%100 == 0 { // expensive: scans all processes
			if err := s.killOrphans(name); err != nil {
				return nil, err
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, s.lockHeldError(name, ctx.Err())
		}
	}
}

// lockHeldError returns an error naming the holders of the unit's lock.
func (s *Supervisor) lockHeldError(name fleet.InstanceID, cause error) error {
	h, err := findHolders(s.lockPath(name))
	if err == nil && len(h.others) > 0 {
		return fmt.Errorf("processes %v, left over from its previous run, have not exited: %w", h.others, cause)
	}
	return fmt.Errorf("another supervisor holds %s: %w", s.lockPath(name), cause)
}

// run forks the process and records it. If anything fails after the fork, the next Start finds the
// process by its lock.
func (s *Supervisor) run(u fleet.Unit, entry *unit, lock *os.File) error {
	entry.mu.Lock()
	defer entry.mu.Unlock()
	notices := s.listenNotify(u.Name) // before the fork: the process tries the socket only once
	watches := false
	defer func() {
		if notices != nil && !watches {
			_ = notices.Close()
		}
	}()
	pid, err := s.spawn(u, lock)
	if err != nil {
		return err
	}
	id, err := identify(pid)
	if err != nil {
		return fmt.Errorf("pid %d: %w", pid, err)
	}
	// Write the record first, so that follow finds it even after an immediate exit.
	rec := record{Process: id, Argv: u.Argv, Log: u.Log}
	if err := writeRecord(s.recordPath(u.Name), rec); err != nil {
		return err
	}
	s.log.WithField("unit", u.Name).WithField("pid", pid).Info("process started")
	w, err := openChild(id)
	if err != nil {
		return err
	}
	w.notify.Store(notices)
	watches = true
	return s.watchLocked(u.Name, entry, w)
}

// openChild opens a pidfd for a child. The child may have exited, but its PID is not reused until
// it is reaped.
func openChild(id identity) (*watchedProcess, error) {
	fd, err := osdep.PidfdOpen(id.PID, osdep.PidfdNonblock)
	if err != nil {
		return nil, fmt.Errorf("watch pid %d: %w", id.PID, err)
	}
	return &watchedProcess{id: id, exited: make(chan struct{}), fd: os.NewFile(uintptr(fd), "pidfd")}, nil
}

// withUmask sets the umask in the child only; setting it in Go would affect all goroutines. exec
// preserves the PID and start time.
const withUmask = `umask 077; exec "$@"`

// spawn starts the unit in a new session, without a terminal or pipes, and with the lock as
// descriptor 3.
func (s *Supervisor) spawn(u fleet.Unit, lock *os.File) (int, error) {
	null, err := os.Open(os.DevNull)
	if err != nil {
		return 0, err
	}
	defer func() { _ = null.Close() }()
	out, err := os.OpenFile(u.Log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return 0, fmt.Errorf("open the unit's log: %w", err)
	}
	defer func() { _ = out.Close() }()
	env := environment()
	if u.Notify {
		env = append(env, "NOTIFY_SOCKET="+s.notifyAddress(u.Name))
	}
	argv := append([]string{"sh", "-c", withUmask, "sh"}, u.Argv...)
	defer resetTimerSlack()()
	p, err := os.StartProcess("/bin/sh", argv, &os.ProcAttr{
		Dir:   u.Dir,
		Env:   env,
		Files: []*os.File{null, out, out, lock},
		Sys:   &unix.SysProcAttr{Setsid: true},
	})
	if err != nil {
		return 0, fmt.Errorf("fork: %w", err)
	}
	pid := p.Pid
	return pid, p.Release()
}

// environment returns a minimal child environment, so that no Consul token or other secret leaks
// (promise secrets-stay-secret).
func environment() []string {
	env := []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
	for _, name := range []string{"LANG", "LC_ALL", "TZ"} {
		if v, ok := os.LookupEnv(name); ok {
			env = append(env, name+"="+v)
		}
	}
	return env
}

// defaultTimerSlack is the timer slack that a process has under systemd (prctl(2)).
const defaultTimerSlack = 50 * time.Microsecond

// resetTimerSlack resets this thread's timer slack until back is called, so that a forked child does
// not inherit the agent's coarse timers (package gotune).
func resetTimerSlack() (back func()) {
	runtime.LockOSThread()
	own, err := osdep.TimerSlack()
	if err != nil || osdep.SetTimerSlack(defaultTimerSlack) != nil {
		return runtime.UnlockOSThread
	}
	return func() {
		_ = osdep.SetTimerSlack(own)
		runtime.UnlockOSThread()
	}
}
