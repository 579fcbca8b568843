package sim

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/e2e/sim/redismodel"
	"github.com/redfleet/redfleet/internal/fleet"
	unitfiles "github.com/redfleet/redfleet/systemd"
)

// supervisor implements agent.Supervisor for one agent process.
type supervisor struct {
	s     *systemd
	p     *process
	exits chan fleet.InstanceID
}

func (s *systemd) newSupervisor(p *process) *supervisor {
	su := &supervisor{s: s, p: p, exits: make(chan fleet.InstanceID, 16)}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.supervisors[su] = struct{}{}
	return su
}

var _ agent.Supervisor = (*supervisor)(nil)

// Exits returns the channel of exit notifications.
func (su *supervisor) Exits() <-chan fleet.InstanceID { return su.exits }

// Close stops notifications and leaves the units running.
func (su *supervisor) Close() error {
	su.s.mu.Lock()
	defer su.s.mu.Unlock()
	delete(su.s.supervisors, su)
	return nil
}

// Status models `systemctl show`.
func (su *supervisor) Status(_ context.Context, id fleet.InstanceID) (fleet.UnitStatus, error) {
	if err := su.p.gate(); err != nil {
		return fleet.UnitStatus{}, err
	}
	su.s.mu.Lock()
	defer su.s.mu.Unlock()
	u := su.s.units[id]
	if u == nil {
		return fleet.UnitStatus{State: fleet.UnitInactive}, nil
	}
	st := fleet.UnitStatus{State: u.state, Exit: u.exit}
	if u.state == fleet.UnitActive {
		st.PID, st.Invocation, st.Exit = u.process.PID(), fmt.Sprint(u.invocation), ""
		st.Stopping = u.process.Ending() || u.stopping == u.process || su.s.closing.Load()
	}
	return st, nil
}

// Start starts a unit and waits until it is active or ctx is done.
func (su *supervisor) Start(ctx context.Context, def fleet.Unit) error {
	if err := su.p.gate(); err != nil {
		return err
	}
	s := su.s
	if s.closing.Load() {
		return errShuttingDown
	}
	s.w.checker.checkArgv(def.Argv)
	s.mu.Lock()
	u := s.units[def.Name]
	if u == nil {
		u = &unit{state: fleet.UnitInactive, kick: make(chan struct{}, 1)}
		s.units[def.Name] = u
	}
	u.Unit, u.retired, u.stopped = def, false, false
	begin := !u.busy && u.state != fleet.UnitActive
	if begin {
		u.busy = true
	} else {
		select {
		case u.kick <- struct{}{}:
		default:
		}
	}
	s.mu.Unlock()
	if s.node.process {
		if !begin {
			return nil
		}
		return s.launch(u)
	}
	if begin {
		s.w.waits.Go(func() { s.startWithRetry(u, 0) })
	}
	for {
		s.mu.Lock()
		state := u.state
		s.mu.Unlock()
		if state == fleet.UnitActive {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %s is %s", unitfiles.ErrUnderWay, def.Name, state)
		case <-time.After(7*time.Millisecond + 13*time.Nanosecond):
		}
	}
}

// Stop stops a unit, even during its boot fence or restart delay, and waits until it is down or ctx
// is done.
func (su *supervisor) Stop(ctx context.Context, id fleet.InstanceID) error {
	return su.stop(ctx, id, func(u *unit) { u.stopped = true })
}

// Retire stops and disables a unit.
func (su *supervisor) Retire(ctx context.Context, id fleet.InstanceID) error {
	return su.stop(ctx, id, func(u *unit) { u.retired = true })
}

func (su *supervisor) stop(ctx context.Context, id fleet.InstanceID, note func(*unit)) error {
	if err := su.p.gate(); err != nil {
		return err
	}
	s := su.s
	s.mu.Lock()
	u := s.units[id]
	if u == nil {
		s.mu.Unlock()
		return nil
	}
	note(u)
	switch p := u.process; {
	case u.state != fleet.UnitActive:
	case s.node.process || !strings.HasPrefix(string(id), "redis-"):
		s.w.waits.Go(func() { s.end(p) })
	default:
		s.w.waits.Go(func() { s.stopServer(id, p) })
	}
	if u.fence != nil {
		u.fence.kill()
	}
	select {
	case u.kick <- struct{}{}:
	default:
	}
	s.mu.Unlock()
	for {
		s.mu.Lock()
		down := u.state != fleet.UnitActive && !u.busy
		s.mu.Unlock()
		if down {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %s", unitfiles.ErrStillRunning, id)
		case <-time.After(7*time.Millisecond + 17*time.Nanosecond):
		}
	}
}

// end repeats SIGTERM until the process exits, like the unit's ExecStop. A server ignores the
// signal while writing its first AOF.
func (s *systemd) end(p *redismodel.Process) {
	for gap := 300 * time.Millisecond; s.ctx.Err() == nil; gap = 2 * time.Second {
		p.Signal(syscall.SIGTERM)
		select {
		case <-p.Done():
			return
		case <-s.ctx.Done():
		case <-time.After(gap + 19*time.Nanosecond):
		}
	}
}
