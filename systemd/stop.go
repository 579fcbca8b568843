package systemd

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"

	"github.com/redfleet/redfleet/internal/fleet"
)

// transitionPoll is the polling interval while waiting for a start or stop.
const transitionPoll = 20 * time.Millisecond

// Stop stops the unit with SIGTERM, cancels any pending restart, and waits for the process to exit.
// If ctx is done first, it returns ErrStillRunning. Stop never kills the process, since Redis
// refuses to exit when it cannot save (hazard D2), but systemd does after TimeoutStopSec. Stopping
// a stopped unit is not an error.
func (s *Supervisor) Stop(ctx context.Context, name fleet.InstanceID) error {
	st, err := s.read(s.ctx, name)
	if err == nil && st.down() {
		return nil
	}
	var unit string
	if err == nil {
		unit, err = s.submitStop(name)
	}
	if err != nil {
		return fmt.Errorf("stop %s: %w", name, err)
	}
	return s.awaitStop(ctx, name, unit)
}

// Retire disables the unit and then stops it. In this order, a reboot during a slow stop cannot
// start it again. Retire is idempotent.
func (s *Supervisor) Retire(ctx context.Context, name fleet.InstanceID) error {
	unit, err := UnitName(name)
	if err == nil {
		err = s.disable(unit)
	}
	if err != nil {
		return fmt.Errorf("retire %s: %w", name, err)
	}
	return s.Stop(ctx, name)
}

// Kill has systemd send SIGKILL to the unit's main process, which then restarts as after a crash. The agent's own unit
// lacks the capability to signal another user's process.
func (s *Supervisor) Kill(ctx context.Context, name fleet.InstanceID) error {
	unit, err := UnitName(name)
	if err != nil {
		return err
	}
	return s.KillUnit(ctx, unit)
}

// KillUnit is like Kill for any unit, such as the original one of an adopted instance.
func (s *Supervisor) KillUnit(ctx context.Context, unit string) error {
	conn, err := s.connection()
	if err != nil {
		return err
	}
	ctx, cancel := withCallTimeout(ctx, callTimeout)
	defer cancel()
	if err := conn.KillUnitWithTarget(ctx, unit, dbus.Main, int32(syscall.SIGKILL)); err != nil {
		return fmt.Errorf("systemd refuses to kill %s: %w", unit, err)
	}
	return nil
}

func (s *Supervisor) disable(unit string) error {
	s.op.Lock()
	defer s.op.Unlock()
	conn, err := s.connection()
	if err != nil {
		return err
	}
	ctx, cancel := withCallTimeout(s.ctx, callTimeout)
	defer cancel()
	if _, err := conn.DisableUnitFilesContext(ctx, []string{unit}, false); err != nil {
		return fmt.Errorf("systemd cannot disable %s: %w", unit, err)
	}
	return nil
}

// submitStop queues the stop. The caller's deadline applies only to the wait that follows.
func (s *Supervisor) submitStop(name fleet.InstanceID) (unit string, err error) {
	if unit, err = UnitName(name); err != nil {
		return "", err
	}
	conn, err := s.connection()
	if err != nil {
		return "", err
	}
	ctx, cancel := withCallTimeout(s.ctx, callTimeout)
	defer cancel()
	if _, err := conn.StopUnitContext(ctx, unit, "replace", nil); err != nil {
		return "", fmt.Errorf("systemd refuses to stop %s: %w", unit, err)
	}
	return unit, nil
}

func (s *Supervisor) awaitStop(ctx context.Context, name fleet.InstanceID, unit string) error {
	tick := time.NewTicker(transitionPoll)
	defer tick.Stop()
	var last unitState
	for {
		st, err := s.read(s.ctx, name)
		if err == nil {
			last = st
			if st.down() {
				return nil
			}
		}
		select {
		case <-tick.C:
		case <-s.ctx.Done():
			return ErrClosed
		case <-ctx.Done():
			if last.pid == 0 {
				return fmt.Errorf("stop %s: %s is %s (%s): %w", name, unit, last.active, last.sub, ctx.Err())
			}
			return fmt.Errorf("%s (%s, pid %d) has not exited after SIGTERM: %w; nothing was killed (%w); journalctl -u %s shows what it is waiting for",
				name, unit, last.pid, ErrStillRunning, ctx.Err(), unit)
		}
	}
}

// down reports whether the unit has no process and no pending start.
func (st unitState) down() bool {
	return st.pid == 0 && !st.job && (st.active == "inactive" || st.active == "failed")
}
