package process

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Stop sends SIGTERM to the unit, if it is running, and waits for it to exit. If ctx is done first,
// Stop returns ErrStillRunning and kills nothing, because Redis refuses to exit if it cannot save
// its data (hazard D2).
func (s *Supervisor) Stop(ctx context.Context, name fleet.InstanceID) error {
	return s.signalAndWait(ctx, name, unix.SIGTERM)
}

// Retire is equivalent to Stop, since nothing restarts a plain process automatically.
func (s *Supervisor) Retire(ctx context.Context, name fleet.InstanceID) error {
	return s.Stop(ctx, name)
}

// Kill sends SIGKILL and waits for the exit. If ctx is done first, it returns ErrStillRunning.
func (s *Supervisor) Kill(ctx context.Context, name fleet.InstanceID) error {
	return s.signalAndWait(ctx, name, unix.SIGKILL)
}

func (s *Supervisor) signalAndWait(ctx context.Context, name fleet.InstanceID, sig unix.Signal) error {
	proc, err := s.find(name)
	if err != nil || proc == nil {
		return err
	}
	if sig == unix.SIGTERM {
		if err := s.recordStopping(name, proc.id); err != nil {
			return fmt.Errorf("stop %s (pid %d): %w; no signal was sent", name, proc.id.PID, err)
		}
	}
	if err := proc.signal(sig); err != nil {
		return fmt.Errorf("send %s to %s (pid %d): %w", unix.SignalName(sig), name, proc.id.PID, err)
	}
	select {
	case <-proc.exited:
		return nil
	case <-s.done:
		return ErrClosed
	case <-ctx.Done():
		return fmt.Errorf("%s (pid %d) has not exited after %s: %w; nothing was killed (%w); see its log for the reason",
			name, proc.id.PID, unix.SignalName(sig), ErrStillRunning, ctx.Err())
	}
}

// recordStopping persists the stop request, so that a later supervisor does not treat the exit as a
// failure.
func (s *Supervisor) recordStopping(name fleet.InstanceID, id identity) error {
	u, err := s.unit(name)
	if err != nil {
		return err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	path := s.recordPath(name)
	rec, found, err := readRecord(path)
	if err != nil || !found || rec.Process != id || rec.Ended {
		return err
	}
	rec.Stopping = true
	return writeRecord(path, rec)
}
