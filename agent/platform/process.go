package platform

import (
	"context"
	"errors"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/distro"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/process"
)

// processPlatform runs instances as plain processes of the agent's user. Only the agent restarts them.
type processPlatform struct {
	host
	cfg specfile.AgentConfig
}

func (processPlatform) RunsBootFence() bool                   { return false }
func (processPlatform) ConfigureApplier(*apply.Applier) error { return nil }
func (processPlatform) RequiresPreflight() bool               { return false }
func (processPlatform) RequiresSystemd() bool                 { return false }
func (processPlatform) DistroUnits() distro.Units             { return nil }

func (p processPlatform) NewSupervisor(_ string, log logrus.FieldLogger) (Supervisor, error) {
	return process.New(state.RunDir(p.cfg.StateDir), log), nil
}

func (p processPlatform) Kill(
	ctx context.Context, g fleet.InstanceGoal, effects effect.Runner, label effect.Label,
) (int, error) {
	log := logrus.New()
	log.SetLevel(logrus.WarnLevel) // the caller reports the exit
	units := process.New(state.RunDir(p.cfg.StateDir), log)
	defer func() { _ = units.Close() }()
	pid, err := runningPID(g.ID, func() (fleet.UnitStatus, error) { return units.Status(ctx, g.ID) })
	if err != nil {
		return 0, err
	}
	return pid, effects.Do(ctx, label, func(ctx context.Context) error { return units.Kill(ctx, g.ID) })
}

func (p processPlatform) DownloadEngine(_ context.Context, e fleet.EngineSpec, _ logrus.FieldLogger) error {
	return errors.New("installing with apt requires systemd, which this node does not use; put the engine at " +
		engine.BinaryPath(p.cfg.EnginesDir, e))
}
