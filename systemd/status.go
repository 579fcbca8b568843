package systemd

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Status returns the unit's state and how its last process exited. A unit that never started is
// inactive.
//
// As with every supervisor, active means that the process exists, even while loading or stopping.
// Activating means that a start is queued or blocked by the boot fence. While waiting for an
// automatic restart (Restart=), a unit is inactive or failed, so that Start can still apply new
// settings.
func (s *Supervisor) Status(ctx context.Context, name fleet.InstanceID) (fleet.UnitStatus, error) {
	status, err := s.cachedStatus(ctx, name)
	if err == nil {
		return status, nil
	}
	if known, ok := s.statusFromCgroup(name); ok && ctx.Err() == nil {
		return known, nil
	}
	return fleet.UnitStatus{}, fmt.Errorf("status of %s: %w", name, err)
}

// changedAt is the property that is updated on every unit state change.
const changedAt = "StateChangeTimestampMonotonic"

// cachedStatus returns a running unit's cached status if its state has not changed. This avoids fetching
// about 400 properties every second.
func (s *Supervisor) cachedStatus(ctx context.Context, name fleet.InstanceID) (fleet.UnitStatus, error) {
	s.mu.Lock()
	m, known := s.units[name]
	s.mu.Unlock()
	if known && m.pid == 0 && m.exitAt == 0 && s.isUnloaded(ctx, name) {
		return fleet.UnitStatus{State: fleet.UnitInactive}, nil
	}
	if m.runsSince != 0 {
		at, err := s.lastChange(ctx, name)
		if err != nil || at == m.runsSince {
			return fleet.UnitStatus{State: fleet.UnitActive, PID: m.pid, Invocation: m.invocation}, err
		}
	}
	st, err := s.read(ctx, name)
	return st.status(), err
}

// isUnloaded reports whether systemd has no state of the unit. Querying its properties would load it from its files
// each time. If systemd does not answer, the result is false.
func (s *Supervisor) isUnloaded(ctx context.Context, name fleet.InstanceID) bool {
	unit, invalid := UnitName(name)
	conn, err := s.connection()
	if invalid != nil || err != nil {
		return false
	}
	ctx, cancel := withCallTimeout(ctx, callTimeout)
	defer cancel()
	loaded, err := conn.ListUnitsByPatternsContext(ctx, nil, []string{unit})
	return err == nil && len(loaded) == 0
}

func (s *Supervisor) lastChange(ctx context.Context, name fleet.InstanceID) (uint64, error) {
	unit, err := UnitName(name)
	if err != nil {
		return 0, err
	}
	conn, err := s.connection()
	if err != nil {
		return 0, err
	}
	ctx, cancel := withCallTimeout(ctx, callTimeout)
	defer cancel()
	p, err := conn.GetUnitPropertyContext(ctx, unit, changedAt)
	if err != nil {
		return 0, fmt.Errorf("querying systemd for %s: %w", unit, cmp.Or(context.Cause(ctx), err))
	}
	at, _ := p.Value.Value().(uint64)
	return at, nil
}

// statusFromCgroup is the fallback when systemd does not respond. It reports the last known process as
// running if it is still in the unit's cgroup (promise fail-static).
func (s *Supervisor) statusFromCgroup(name fleet.InstanceID) (fleet.UnitStatus, bool) {
	s.mu.Lock()
	m := s.units[name]
	s.mu.Unlock()
	unit, err := UnitName(name)
	if err != nil || m.pid == 0 {
		return fleet.UnitStatus{}, false
	}
	process, err := procfs.NewProc(m.pid)
	if err != nil {
		return fleet.UnitStatus{}, false
	}
	groups, _ := process.Cgroups() // empty if it has just exited
	if !slices.ContainsFunc(groups, func(g procfs.Cgroup) bool { return strings.Contains(g.Path, "/"+unit) }) {
		return fleet.UnitStatus{}, false
	}
	return fleet.UnitStatus{State: fleet.UnitActive, PID: m.pid, Invocation: m.invocation}, true
}

// unitState is a consistent snapshot of a unit's properties.
type unitState struct {
	active, sub  string
	load, result string
	fragment     string
	pid          int
	invocation   string
	exitCode     int32  // a CLD_ constant of sigaction(2)
	exitStatus   int32  // the exit status, or the signal
	exitAt       uint64 // µs of the monotonic clock; 0 while the process runs
	runsSince    uint64 // monotonic µs; 0 unless the unit is active with a process
	job          bool
	stale        bool // its files changed since systemd read them
}

// read queries a unit's state and reports any new exit on Exits.
func (s *Supervisor) read(ctx context.Context, name fleet.InstanceID) (unitState, error) {
	unit, err := UnitName(name)
	if err != nil {
		return unitState{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	conn, err := s.connected()
	if err != nil {
		return unitState{}, err
	}
	ctx, cancel := withCallTimeout(ctx, callTimeout)
	defer cancel()
	p, err := conn.GetAllPropertiesContext(ctx, unit)
	if err != nil {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		return unitState{}, fmt.Errorf("querying systemd for %s: %w", unit, err)
	}
	st := stateOf(p)
	s.noticeLocked(name, st)
	return st, nil
}

func stateOf(p map[string]any) unitState {
	st := unitState{
		active: get[string](p, "ActiveState"), sub: get[string](p, "SubState"), load: get[string](p, "LoadState"),
		result: get[string](p, "Result"), fragment: get[string](p, "FragmentPath"),
		pid: int(get[uint32](p, "MainPID")), invocation: hex.EncodeToString(get[[]byte](p, "InvocationID")),
		exitCode: get[int32](p, "ExecMainCode"), exitStatus: get[int32](p, "ExecMainStatus"),
		exitAt: get[uint64](p, "ExecMainExitTimestampMonotonic"), stale: get[bool](p, "NeedDaemonReload"),
	}
	if job := get[[]any](p, "Job"); len(job) > 0 {
		id, _ := job[0].(uint32)
		st.job = id != 0
	}
	if st.active == "active" && st.pid != 0 {
		st.runsSince = get[uint64](p, changedAt)
	}
	return st
}

// get returns a property, or the zero value if it is missing or has another type.
func get[T any](p map[string]any, name string) T {
	v, _ := p[name].(T)
	return v
}

func (st unitState) status() fleet.UnitStatus {
	out := fleet.UnitStatus{State: fleet.UnitInactive, Exit: st.exit()}
	switch {
	case st.pid != 0:
		return fleet.UnitStatus{State: fleet.UnitActive, PID: st.pid, Invocation: st.invocation, Stopping: st.active == "deactivating"}
	case st.job && st.active != "deactivating", st.active == "activating" && !st.waits():
		out.State = fleet.UnitActivating
	case st.active == "failed", st.waits() && st.result != "success":
		out.State = fleet.UnitFailed
	}
	return out
}

// waits reports whether the unit is waiting for an automatic restart.
func (st unitState) waits() bool { return strings.HasPrefix(st.sub, "auto-restart") }

// neverRan reports whether systemd failed to set up the process, as with a missing user or a failed
// bind mount. Such failures have exit statuses of 200 and above (systemd.exec(5), "PROCESS EXIT
// CODES"), which the engines never use.
func (st unitState) neverRan() bool { return st.exitCode == exited && st.exitStatus >= 200 }

// CLD_EXITED, CLD_KILLED and CLD_DUMPED from sigaction(2).
const (
	exited = 1
	killed = 2
	dumped = 3
)

// exit describes the last exit in the format of os/exec, or returns "" if none is recorded.
func (st unitState) exit() string {
	switch st.exitCode {
	case exited:
		return fmt.Sprintf("exit status %d", st.exitStatus)
	case killed:
		return "signal: " + syscall.Signal(st.exitStatus).String()
	case dumped:
		return "signal: " + syscall.Signal(st.exitStatus).String() + " (core dumped)"
	}
	if st.active == "failed" {
		return "not started: " + st.result
	}
	return ""
}
