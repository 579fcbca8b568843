package agent

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"syscall"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/sys/process"
	"github.com/redfleet/redfleet/systemd"
)

// supervise creates the supervisor and configures the applier for it.
func (a *agent) supervise(configFile string) error {
	if a.outside.Supervisor != nil {
		a.units = a.outside.Supervisor
		a.applier.Adopter, _ = a.units.(apply.Adopter)
		a.applier.UnitsFence = a.cfg.Supervisor == specfile.SupervisorSystemd
		return nil
	}
	if a.cfg.Supervisor == specfile.SupervisorProcess {
		a.units = process.New(a.store.RunDir(), a.log)
		return nil
	}
	err := a.applier.UnderUnits(a.cfg.User, a.cfg.InstanceLog == specfile.LogFile)
	if err != nil {
		return err
	}
	if configFile != "" {
		if configFile, err = filepath.Abs(configFile); err != nil {
			return err
		}
	}
	units := systemd.New(systemd.Options{User: a.cfg.User, Config: configFile, Log: a.log,
		DataDir: a.cfg.DataDir, RedisServer: a.cfg.RedisServer, ValkeyServer: a.cfg.ValkeyServer,
		EnginesDir: cmp.Or(a.cfg.EnginesDir, engine.UsualFolder)})
	if err := units.IsolateExisting(); err != nil {
		a.log.WithError(err).Warn("cannot update the units of existing instances to hide each other's directories")
	}
	a.units, a.applier.Adopter = units, units
	return nil
}

// unwritable adds advice to err if the agent's unit makes dir read-only.
func unwritable(err error, dir string) error {
	if errors.Is(err, syscall.EROFS) {
		return fmt.Errorf("%w; the path is read-only in the agent's unit: run systemctl edit redfleet-agent, and under [Service] add "+
			"the line ReadWritePaths=%s", err, dir)
	}
	return err
}
