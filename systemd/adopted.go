package systemd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/coreos/go-systemd/v22/dbus"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Foreign is the state of an adopted instance's original unit.
type Foreign struct {
	Status fleet.UnitStatus
	// Missing is set if the unit does not exist.
	Missing bool
	// Masked is set if the unit is masked.
	Masked bool
	// Disabled is set for a disabled unit that cannot be masked, because its file occupies the
	// mask's path.
	Disabled bool
	// GivesWay is set if starting the unit starts redfleet's unit instead; see Supervisor.GiveWay.
	GivesWay bool
}

// Foreign returns the state of an adopted instance's original unit.
func (s *Supervisor) Foreign(ctx context.Context, unit string) (Foreign, error) {
	conn, err := s.connection()
	if err != nil {
		return Foreign{}, err
	}
	ctx, cancel := withCallTimeout(ctx, callTimeout)
	defer cancel()
	p, err := conn.GetAllPropertiesContext(ctx, unit)
	if err != nil {
		return Foreign{}, fmt.Errorf("querying systemd for %s: %w", unit, err)
	}
	st := stateOf(p)
	return Foreign{
		Status: st.status(), Missing: st.load == "not-found", Masked: st.load == "masked",
		Disabled: st.fragment == filepath.Join(unitDir, unit) &&
			!strings.HasPrefix(get[string](p, "UnitFileState"), "enabled"),
		GivesWay: !st.stale && slices.Contains(get[[]string](p, "DropInPaths"), giveWayPath(unit)) && hasCurrentDropIn(unit),
	}, nil
}

// giveWayPath returns the takeover drop-in's path. It sorts late to override operator drop-ins.
func giveWayPath(unit string) string {
	return filepath.Join(unitDir, unit+".d", "90-redfleet-adopted.conf")
}

// GiveWay installs a drop-in that moves an adopted instance to redfleet's unit at the original
// unit's next start. The running process is unaffected. conf is the instance's configuration file
// in redfleet's directory.
//
// The drop-in runs `redfleet takeover` as ExecCondition=, which covers manual restarts, Restart=
// and boots. Exit status 1 skips the original unit without failing it. Status 255 fails it and
// systemd retries a second later, so it never starts after an interrupted move. If redfleet is
// uninstalled, the unit starts normally.
//
// A server also stops as it does under redfleet's unit. That replaces the unit's own ExecStop=, which would run first.
func (s *Supervisor) GiveWay(_ context.Context, g fleet.InstanceGoal, conf string) error {
	unit := g.Adopted.Unit
	s.op.Lock()
	defer s.op.Unlock()
	if g.Adopted.Socket.Path != "" {
		if err := writeSocket(g, conf); err != nil {
			return err
		}
	}
	path := giveWayPath(unit)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return fmt.Errorf("creating the drop-in directory of %s: %w", unit, err)
	}
	if _, err := replace(path, s.giveWay(g)); err != nil {
		return err
	}
	return s.reload()
}

// KeepSocket installs the units for an adopted instance's Unix socket, which listens once the given path exists.
func (s *Supervisor) KeepSocket(_ context.Context, g fleet.InstanceGoal, once string) error {
	s.op.Lock()
	defer s.op.Unlock()
	if err := writeSocket(g, once); err != nil {
		return err
	}
	return s.reload()
}

func (s *Supervisor) reload() error {
	conn, err := s.connection()
	if err != nil {
		return err
	}
	ctx, cancel := withCallTimeout(s.ctx, reloadTimeout)
	defer cancel()
	if err := conn.ReloadContext(ctx); err != nil {
		return fmt.Errorf("systemd daemon-reload failed: %w", err)
	}
	return nil
}

func (s *Supervisor) giveWay(g fleet.InstanceGoal) []byte {
	var b bytes.Buffer
	args := string(g.ID)
	if s.options.Config != "" && s.options.Config != defaultConfig {
		args += " --config " + s.options.Config
	}
	fmt.Fprintf(&b, `# Written by redfleet, which has adopted what this unit runs: at its next start
# the instance moves to redfleet's own unit. See "redfleet adopt --help".
%s[Unit]
StartLimitIntervalSec=0

[Service]
ExecCondition=+/bin/sh -c 'test -x /usr/bin/redfleet || exit 0; exec /usr/bin/redfleet takeover %s'
Restart=always
RestartSec=1s
`, giveWayVersion, args)
	if g.Kind == fleet.KindRedis {
		fmt.Fprintf(&b, `ExecStop=
ExecStop=-+/usr/bin/redfleet yield %s
ExecStop=-+/usr/bin/redfleet terminate %s
KillMode=control-group
KillSignal=SIGTERM
`, args, g.ID)
	}
	if g.Adopted.Socket.Path != "" { // the socket may be in the runtime directory
		b.WriteString("RuntimeDirectoryPreserve=yes\n")
	}
	return b.Bytes()
}

// Nudge starts a unit prepared by GiveWay, without waiting for the job to finish.
func (s *Supervisor) Nudge(ctx context.Context, unit string) error {
	return s.submitMove(ctx, unit, (*dbus.Conn).StartUnitContext)
}

// RestartOrigin is like Nudge, for a unit that is running.
func (s *Supervisor) RestartOrigin(ctx context.Context, unit string) error {
	return s.submitMove(ctx, unit, (*dbus.Conn).RestartUnitContext)
}

func (s *Supervisor) submitMove(
	ctx context.Context, unit string, submit func(*dbus.Conn, context.Context, string, string, chan<- string) (int, error),
) error {
	conn, err := s.connection()
	if err != nil {
		return err
	}
	ctx, cancel := withCallTimeout(ctx, callTimeout)
	defer cancel()
	if _, err := submit(conn, ctx, unit, "replace", nil); err != nil {
		return fmt.Errorf("systemd refuses to start %s, which would move its instance: %w", unit, explainMasked(unit, err))
	}
	return nil
}

// MaskOrigin disables and masks the original unit of a moved instance, and removes the GiveWay
// drop-in. A unit file in /etc/systemd/system is only disabled, and keeps the drop-in.
func (s *Supervisor) MaskOrigin(ctx context.Context, unit string) error {
	if info, err := os.Lstat(filepath.Join(unitDir, unit)); err == nil && info.Mode().IsRegular() {
		return onUnit(ctx, unit, func(ctx context.Context, conn *dbus.Conn) error {
			if _, err := conn.DisableUnitFilesContext(ctx, []string{unit}, false); err != nil {
				return fmt.Errorf("systemd cannot disable it: %w", err)
			}
			return conn.ReloadContext(ctx)
		})
	}
	if err := TakeOut(ctx, unit); err != nil {
		return err
	}
	err := os.Remove(giveWayPath(unit))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
