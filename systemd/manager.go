package systemd

import (
	"context"
	"fmt"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
)

// Manager is a systemd connection that commands use to control daemon units and jobs. Instances are
// managed by Supervisor.
type Manager struct {
	conn   *dbus.Conn
	hangUp context.CancelFunc
}

// Dial connects to systemd, which requires root. The connection lasts until Close or until ctx is
// done.
func Dial(ctx context.Context) (*Manager, error) {
	ctx, hangUp := context.WithCancel(ctx)
	conn, err := dbus.NewWithContext(ctx)
	if err == nil {
		if err = conn.Subscribe(); err != nil { // needed for job completion signals
			conn.Close()
		}
	}
	if err != nil {
		hangUp()
		return nil, fmt.Errorf("cannot reach systemd over D-Bus: %w", err)
	}
	return &Manager{conn: conn, hangUp: hangUp}, nil
}

// Close closes the connection. Jobs keep running.
func (m *Manager) Close() {
	m.conn.Close()
	m.hangUp()
}

// Daemon is the state of a daemon's unit.
type Daemon struct {
	// Installed is set if systemd has loaded the unit file.
	Installed bool
	// Active and Sub are the ActiveState and SubState, such as "active" and "running".
	Active, Sub string
	// Result of the last run, as in "exit-code"; "success" while it runs.
	Result string
	// Restarts counts automatic restarts.
	Restarts int
	// Enabled is set if the unit starts at boot.
	Enabled bool
	// Started is when the last start began. Changed is the last change of state, such as a reload.
	Started, Changed time.Time
}

// Daemon returns a consistent snapshot of a unit's state (hazard M3).
func (m *Manager) Daemon(ctx context.Context, unit string) (Daemon, error) {
	ctx, cancel := withCallTimeout(ctx, callTimeout)
	defer cancel()
	p, err := m.conn.GetAllPropertiesContext(ctx, unit)
	if err != nil {
		return Daemon{}, fmt.Errorf("querying systemd for %s: %w", unit, err)
	}
	st := stateOf(p)
	at := func(name string) time.Time { return time.UnixMicro(int64(get[uint64](p, name))) } //nolint:gosec // a date
	return Daemon{
		Installed: st.load == "loaded", Active: st.active, Sub: st.sub, Result: st.result,
		Restarts: int(get[uint32](p, "NRestarts")), Enabled: get[string](p, "UnitFileState") == "enabled",
		Started: at("InactiveExitTimestamp"), Changed: at("StateChangeTimestamp"),
	}, nil
}

// Run reloads the unit files, then enables and starts or restarts a unit. It does not wait for
// readiness; poll Daemon for that.
func (m *Manager) Run(ctx context.Context, unit string) error {
	return m.run(ctx, unit, m.conn.RestartUnitContext)
}

// RunOrReload is like Run, but reloads a running unit instead of restarting it.
func (m *Manager) RunOrReload(ctx context.Context, unit string) error {
	return m.run(ctx, unit, m.conn.ReloadOrRestartUnitContext)
}

func (m *Manager) run(ctx context.Context, unit string, start func(context.Context, string, string, chan<- string) (int, error)) error {
	call, cancel := withCallTimeout(ctx, reloadTimeout)
	defer cancel()
	if err := m.conn.ReloadContext(call); err != nil {
		return fmt.Errorf("systemd daemon-reload failed: %w", err)
	}
	if _, _, err := m.conn.EnableUnitFilesContext(call, []string{unit}, false, false); err != nil {
		return fmt.Errorf("systemd cannot enable %s: %w", unit, explainMasked(unit, err))
	}
	// Earlier failures and restarts must not count against this start. The call fails only for an unloaded unit, which has none.
	_ = m.conn.ResetFailedUnitContext(call, unit)
	if _, err := start(call, unit, "replace", nil); err != nil {
		return fmt.Errorf("systemd refuses to start %s: %w", unit, explainMasked(unit, err))
	}
	return nil
}

// MaskMissing masks the units that are not installed yet, so that installing their package cannot
// start them (hazard E2). It returns the units that it masked.
func (m *Manager) MaskMissing(ctx context.Context, units ...string) ([]string, error) {
	var missing []string
	for _, unit := range units {
		d, err := m.Daemon(ctx, unit)
		if err != nil {
			return nil, err
		}
		if !d.Installed && d.Active == "inactive" {
			missing = append(missing, unit)
		}
	}
	if len(missing) == 0 {
		return nil, nil
	}
	call, cancel := withCallTimeout(ctx, reloadTimeout)
	defer cancel()
	if _, err := m.conn.MaskUnitFilesContext(call, missing, false, false); err != nil {
		return nil, fmt.Errorf("masking %v: %w", missing, err)
	}
	if err := m.conn.ReloadContext(call); err != nil {
		return nil, fmt.Errorf("systemd daemon-reload failed: %w", err)
	}
	return missing, nil
}
