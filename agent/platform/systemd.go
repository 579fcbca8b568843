package platform

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/distro"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/osdep"
	"github.com/redfleet/redfleet/systemd"
)

// systemdPlatform runs each instance as a systemd unit, under a user of its own.
type systemdPlatform struct {
	host
	cfg specfile.AgentConfig
}

func (systemdPlatform) RunsBootFence() bool       { return true }
func (systemdPlatform) RequiresPreflight() bool   { return true }
func (systemdPlatform) RequiresSystemd() bool     { return true }
func (systemdPlatform) DistroUnits() distro.Units { return systemd.Units }

func (p systemdPlatform) ConfigureApplier(a *apply.Applier) error {
	return a.UnderUnits(p.cfg.User, p.cfg.InstanceLog == specfile.LogFile)
}

func (p systemdPlatform) NewSupervisor(configFile string, log logrus.FieldLogger) (_ Supervisor, err error) {
	if configFile != "" {
		if configFile, err = filepath.Abs(configFile); err != nil {
			return nil, err
		}
	}
	units := systemd.New(systemd.Options{User: p.cfg.User, Config: configFile, Log: log, StateDir: p.cfg.StateDir,
		DataDir: p.cfg.DataDir, RedisServer: p.cfg.RedisServer, ValkeyServer: p.cfg.ValkeyServer,
		EnginesDir: cmp.Or(p.cfg.EnginesDir, engine.DefaultDir)})
	if err := units.IsolateExisting(); err != nil {
		log.WithError(err).Warn("cannot update the units that an earlier release installed")
	}
	return units, nil
}

func (p systemdPlatform) Kill(
	ctx context.Context, g fleet.InstanceGoal, effects effect.Runner, label effect.Label,
) (int, error) {
	units := systemd.New(systemd.Options{User: p.cfg.User, Log: logrus.StandardLogger()})
	defer func() { _ = units.Close() }()
	status := func() (fleet.UnitStatus, error) {
		if g.Adopted != nil {
			f, err := units.Foreign(ctx, g.Adopted.Unit)
			if err != nil || f.Status.State == fleet.UnitActive {
				return f.Status, err
			}
		}
		return units.Status(ctx, g.ID)
	}
	pid, err := runningPID(g.ID, status)
	if err != nil {
		return 0, err
	}
	fd, err := osdep.PidfdOpen(pid, 0)
	if err != nil {
		return 0, fmt.Errorf("the process of %s (pid %d): %w", g.ID, pid, err)
	}
	defer func() { _ = unix.Close(fd) }()
	// Recheck the unit, in case the PID was reused before the pidfd was opened.
	if again, err := runningPID(g.ID, status); err != nil || again != pid {
		return 0, errors.Join(err, fmt.Errorf("%s has just restarted; nothing was changed", g.ID))
	}
	return pid, effects.Do(ctx, label, func(context.Context) error {
		return osdep.PidfdSignal(fd, unix.SIGKILL)
	})
}

func (p systemdPlatform) LogTail(ctx context.Context, id fleet.InstanceID, path string, extra int64) []byte {
	if path == "" {
		return systemd.Output(ctx, id)
	}
	return p.host.LogTail(ctx, id, path, extra)
}
