package systemd

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"

	"github.com/redfleet/redfleet/internal/escape"
)

// stopTimeout is the timeout for stopping an unmanaged unit.
const stopTimeout = 30 * time.Second

// Unit is a unit that redfleet did not install, such as the distribution's Redis.
type Unit struct {
	Name string
	// Fragment is the path of its file.
	Fragment string
	// Running includes units that are starting. Enabled and Masked reflect UnitFileState.
	Running, Enabled, Masked bool
	// Untracked is set if systemd tracks no main process, as when a Type=oneshot command forks.
	Untracked bool
	// Argv is the ExecStart command line. It may contain a password and must not be printed.
	Argv []string
	// Limits names the settings of a running unit that restrict its peers or resources, such as IPAddressDeny.
	Limits []string
}

// Units returns the installed or loaded units that match any pattern, excluding templates.
func Units(ctx context.Context, patterns ...string) ([]Unit, error) {
	ctx, cancel := withCallTimeout(ctx, callTimeout)
	defer cancel()
	conn, err := dbus.NewWithContext(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot reach systemd over D-Bus: %w", err)
	}
	defer conn.Close()
	names := map[string]bool{}
	unitFiles, err := conn.ListUnitFilesByPatternsContext(ctx, nil, patterns)
	if err != nil {
		return nil, fmt.Errorf("listing systemd unit files: %w", err)
	}
	for _, f := range unitFiles {
		names[path.Base(f.Path)] = true
	}
	loaded, err := conn.ListUnitsByPatternsContext(ctx, nil, patterns)
	if err != nil {
		return nil, fmt.Errorf("listing systemd units: %w", err)
	}
	for _, u := range loaded {
		names[u.Name] = true
	}
	var units []Unit
	for name := range names {
		if strings.Contains(name, "@.") {
			continue
		}
		p, err := conn.GetAllPropertiesContext(ctx, name)
		if err != nil {
			return nil, fmt.Errorf("querying systemd for %s: %w", name, err)
		}
		if get[string](p, "LoadState") == "not-found" || get[string](p, "Id") != name { // skip aliases
			continue
		}
		u := unitOf(name, p)
		if u.Running {
			if u.Limits, err = limitsOf(ctx, conn, p); err != nil {
				return nil, err
			}
		}
		units = append(units, u)
	}
	slices.SortFunc(units, func(a, b Unit) int { return strings.Compare(a.Name, b.Name) })
	return units, nil
}

func unitOf(name string, p map[string]any) Unit {
	active, file := get[string](p, "ActiveState"), get[string](p, "UnitFileState")
	u := Unit{
		Name: name, Fragment: get[string](p, "FragmentPath"),
		Running: active != "inactive" && active != "failed",
		Enabled: strings.HasPrefix(file, "enabled"),
		Masked:  get[string](p, "LoadState") == "masked" || strings.HasPrefix(file, "masked"),
	}
	u.Untracked = get[string](p, "Type") == "oneshot" || active == "active" && get[uint32](p, "MainPID") == 0
	if starts := get[[][]any](p, "ExecStart"); len(starts) > 0 && len(starts[0]) > 1 {
		u.Argv, _ = starts[0][1].([]string)
	}
	return u
}

// TakeOut stops, disables and masks an unmanaged unit, so that neither a boot nor a package upgrade
// restarts it (hazard E2). If the process does not exit, it returns an error without disabling or
// masking the unit. PutBack reverts it.
func TakeOut(ctx context.Context, unit string) error {
	return onUnit(ctx, unit, func(ctx context.Context, conn *dbus.Conn) error {
		if err := job(ctx, unit, conn.StopUnitContext); err != nil {
			return err
		}
		if _, err := conn.DisableUnitFilesContext(ctx, []string{unit}, false); err != nil {
			return fmt.Errorf("systemd cannot disable %s: %w", unit, err)
		}
		if _, err := conn.MaskUnitFilesContext(ctx, []string{unit}, false, true); err != nil {
			return fmt.Errorf("systemd cannot mask %s: %w", unit, err)
		}
		return conn.ReloadContext(ctx)
	})
}

// PutBack reverts TakeOut, restoring the unit's previous enabled and running state.
func PutBack(ctx context.Context, was Unit) error {
	return onUnit(ctx, was.Name, func(ctx context.Context, conn *dbus.Conn) error {
		if _, err := conn.UnmaskUnitFilesContext(ctx, []string{was.Name}, false); err != nil {
			return fmt.Errorf("systemd cannot unmask %s: %w", was.Name, err)
		}
		if err := conn.ReloadContext(ctx); err != nil {
			return err
		}
		if was.Enabled {
			if _, _, err := conn.EnableUnitFilesContext(ctx, []string{was.Name}, false, false); err != nil {
				return fmt.Errorf("systemd cannot enable %s: %w", was.Name, err)
			}
			if err := conn.ReloadContext(ctx); err != nil {
				return err
			}
		}
		if !was.Running {
			return nil
		}
		return job(ctx, was.Name, conn.StartUnitContext)
	})
}

func onUnit(ctx context.Context, unit string, do func(context.Context, *dbus.Conn) error) error {
	ctx, cancel := withCallTimeout(ctx, stopTimeout)
	defer cancel()
	conn, err := dbus.NewWithContext(ctx)
	if err != nil {
		return fmt.Errorf("cannot reach systemd over D-Bus: %w", err)
	}
	defer conn.Close()
	if err := do(ctx, conn); err != nil {
		return fmt.Errorf("%s: %w", unit, err)
	}
	return nil
}

// job runs a systemd job and waits for it to finish.
func job(ctx context.Context, unit string, run func(context.Context, string, string, chan<- string) (int, error)) error {
	ended := make(chan string, 1)
	if _, err := run(ctx, unit, "replace", ended); err != nil {
		return err
	}
	select {
	case result := <-ended:
		if result != "done" {
			return fmt.Errorf("the systemd job finished with result %q; see journalctl -u %s", result, escape.Shell(unit))
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w; systemctl status %s shows what it is waiting for", context.Cause(ctx),
			escape.Shell(unit))
	}
}
