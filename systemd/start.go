package systemd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/process"
)

// Start writes and loads the unit's drop-in, then enables and starts the unit. It does nothing if
// the process is already running, even with outdated files.
//
// A nil error means that the process started, though it may have exited since; see Status and
// Exits. ErrUnderWay means that ctx expired during the start or that a restart is already
// scheduled. ErrNoProgram means that nothing was done. The unit's state is always queried, never
// inferred from the job result (hazard M3).
func (s *Supervisor) Start(ctx context.Context, u fleet.Unit) error {
	if err := s.start(ctx, u); err != nil {
		return fmt.Errorf("start %s: %w", u.Name, err)
	}
	return nil
}

func (s *Supervisor) start(ctx context.Context, u fleet.Unit) error {
	if err := process.Check(u); err != nil {
		return err
	}
	st, err := s.read(ctx, u.Name)
	if err != nil || st.pid != 0 {
		return err
	}
	unit, err := UnitName(u.Name)
	if err != nil {
		return err
	}
	a := attempt{name: u.Name, unit: unit, exitAt: st.exitAt, ends: s.exitCount(u.Name), done: make(chan string, 1)}
	if err := s.submit(unit, u, a.done); err != nil {
		return err
	}
	return s.awaitStart(ctx, a)
}

// submit updates the unit's files and queues the start. It ignores the caller's deadline, because
// systemd finishes these calls anyway and a reload is slow on hosts with many units.
func (s *Supervisor) submit(unit string, u fleet.Unit, done chan<- string) error {
	s.op.Lock()
	defer s.op.Unlock()
	conn, err := s.connection()
	if err != nil {
		return err
	}
	changed, err := s.write(unit, u)
	if err != nil {
		return err
	}
	if err := s.load(conn, u.Name, changed); err != nil {
		return err
	}
	ctx, cancel := withCallTimeout(s.ctx, callTimeout)
	defer cancel()
	if _, _, err := conn.EnableUnitFilesContext(ctx, []string{unit}, false, false); err != nil {
		return fmt.Errorf("systemd cannot enable %s: %w", unit, explainMasked(unit, err))
	}
	if _, err := conn.StartUnitContext(ctx, unit, "replace", done); err != nil {
		return fmt.Errorf("systemd refuses to start %s: %w", unit, explainMasked(unit, err))
	}
	return nil
}

// explainMasked adds a hint to the error for a masked unit.
func explainMasked(unit string, err error) error {
	if strings.Contains(err.Error(), "masked") {
		return fmt.Errorf("%w; it was masked deliberately; to allow it to run: systemctl unmask %s", err, unit)
	}
	return err
}

// load runs daemon-reload until the unit is up to date. It checks NeedDaemonReload, because a
// concurrent reload may have read incomplete files (hazard M3).
func (s *Supervisor) load(conn *dbus.Conn, name fleet.InstanceID, changed bool) error {
	for range 3 {
		st, err := s.read(s.ctx, name)
		if err != nil {
			return err
		}
		if !changed && !st.stale {
			return nil
		}
		ctx, cancel := withCallTimeout(s.ctx, reloadTimeout)
		err = conn.ReloadContext(ctx)
		cancel()
		if err != nil {
			return fmt.Errorf("systemd daemon-reload failed: %w", err)
		}
		changed = false
	}
	return errors.New("systemd still reports changed unit files after three reloads: another process keeps writing them")
}

// attempt is a requested start and the unit's state before it.
type attempt struct {
	name   fleet.InstanceID
	unit   string
	exitAt uint64 // time of the previous exit
	ends   int    // number of exits reported
	done   chan string
}

// awaitStart waits until the process runs, the job fails, or ctx is done.
func (s *Supervisor) awaitStart(ctx context.Context, a attempt) error {
	tick := time.NewTicker(transitionPoll)
	defer tick.Stop()
	for {
		result := ""
		select {
		case result = <-a.done:
		case <-tick.C:
		case <-s.ctx.Done():
			return ErrClosed
		case <-ctx.Done():
		}
		st, err := s.read(s.ctx, a.name)
		if err == nil {
			over, err := s.startResult(a, st, result)
			if over {
				return err
			}
		}
		switch {
		case ctx.Err() == nil: // retry: systemd itself may be restarting
		case err != nil:
			return err
		case st.status().State == fleet.UnitActivating:
			return fmt.Errorf("%w: %s is %s (%s)", ErrUnderWay, a.unit, st.active, st.sub)
		default:
			return fmt.Errorf("%s is %s (%s): %w", a.unit, st.active, st.sub, ctx.Err())
		}
	}
}

// startResult reports whether a start has finished, and its error. result is the job result, or empty
// while the job runs.
func (s *Supervisor) startResult(a attempt, st unitState, result string) (over bool, err error) {
	switch {
	case st.pid != 0:
		return true, nil
	case st.waits() && st.job: // waiting for RestartSec
		return true, ErrUnderWay
	case result == "":
		return false, nil
	case st.exitAt > a.exitAt && !st.neverRan():
		return true, nil // started and exited
	case result == "done": // started and exited, and systemd kept no record
		s.endedSince(a.name, a.ends)
		return true, nil
	}
	return true, fmt.Errorf("the systemd job for %s finished as %q: the unit is %s (%s), result %s%s; see journalctl -u %s",
		a.unit, result, st.active, st.sub, st.result, comma(st.exit()), a.unit)
}

func comma(text string) string {
	if text == "" {
		return ""
	}
	return ", " + text
}
