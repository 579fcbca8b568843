package agent

import (
	"context"
	"errors"
	"slices"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/positions"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

// stopSignal is Options.Stopping.
type stopSignal <-chan struct{}

// mark returns units that report running instances as stopping after the signal, as systemd does during ExecStop. The
// coordinator then performs a switchover.
func (s stopSignal) mark(units observe.Units) observe.Units {
	if s == nil {
		return units
	}
	return stoppingUnits{units, s}
}

type stoppingUnits struct {
	units    observe.Units
	stopping stopSignal
}

func (u stoppingUnits) Status(ctx context.Context, name fleet.InstanceID) (fleet.UnitStatus, error) {
	status, err := u.units.Status(ctx, name)
	status.Stopping = status.State == fleet.UnitActive && wakeup.Received(u.stopping)
	return status, err
}

// wakeOnStop starts a pass as soon as the container begins to stop.
func (a *agent) wakeOnStop(ctx context.Context) error {
	select {
	case <-a.stopping:
		a.wakeUp()
	case <-ctx.Done():
	}
	return nil
}

// holdMovedContainer returns the reasons of a container whose goal is for another address. Its volume may be a copy, so
// it must not even query the servers in that goal, which would be those of the original. A goal from before a change of
// the key is held too, because a copy can get its own address again while its peers get others.
func (a *agent) holdMovedContainer() (held converge.Outcome) {
	if a.cfg.Supervisor != specfile.SupervisorContainer {
		return held
	}
	held.Reasons = map[fleet.InstanceID]string{}
	own := []string{fleet.Host(a.cfg.Address), fleet.Host(a.cfg.AnnounceHostname)}
	for _, g := range a.goal.Instances {
		if g.Assigned == fleet.Running && !slices.Contains(own, g.Addr.Host) {
			held.Reasons[g.ID] = "its container is at " + a.cfg.Address + ", but its goal is for " + g.Addr.Host + ": waiting for a new goal"
		} else if err := a.lacksKeyOf(g); err != nil {
			held.Reasons[g.ID] = err.Error() + "; waiting for a new goal"
		}
	}
	return held
}

// noteCopiedVolume makes the instances of a moved container start as after a power failure. A snapshot lacks later writes
// even if it is mounted on the same host, whose boot ID would otherwise vouch for a master's files.
func (a *agent) noteCopiedVolume(ctx context.Context) error {
	if a.goal == nil {
		return nil
	}
	for id := range a.holdMovedContainer().Reasons {
		err := a.effects.Do(ctx, LabelMemory, func(context.Context) error {
			_, err := state.UpdateInstance(a.store, id, func(m *converge.Memory) { m.Boot = positions.UnknownBoot })
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// lacksKeyOf returns an error if the secret that g asks for is on the disk, but encrypted for another key.
func (a *agent) lacksKeyOf(g fleet.InstanceGoal) error {
	if g.Assigned != fleet.Running || a.secrets.Of(g).Version > 0 {
		return nil
	}
	stored, _, _ := a.store.Secret(g.Group) // password reports a damaged file
	if _, err := a.store.Passwords(a.key, g); errors.Is(err, secret.ErrWrongKey) && stored.Version >= g.SecretVersion {
		return err
	}
	return nil
}

// withholdSteps removes the steps that belong to the next container: all starts and restarts once this one is
// stopping, and restarts above restart_limit.
func (a *agent) withholdSteps(out *converge.Outcome) {
	out.Steps = slices.DeleteFunc(out.Steps, func(s converge.Step) bool {
		if s.Kind != converge.StartRedis && s.Kind != converge.StartSentinel && s.Kind != converge.Restart {
			return false
		}
		if wakeup.Received(a.stopping) {
			out.Reasons[s.Instance] = "its container is stopping"
			return true
		}
		g, _ := a.instanceGoal(s.Instance)
		if s.Kind != converge.Restart || !a.aboveRestartLimit(g) {
			return false
		}
		out.Codes[g.ID] = fleet.CodeAwaitsReplacement
		if in := a.instances.Of(g.ID); in.heldRestart != g.Restart {
			in.heldRestart = g.Restart
			what := string(g.ID) + " on " + a.cfg.Node + " is waiting for its container to be replaced"
			a.log.Infof("%s; the new one needs restart_limit = %d", what, g.Restart)
			a.pub.RecordEvent(fleet.Event{Group: g.Group, What: what, Why: s.Reason})
		}
		return true
	})
}

// aboveRestartLimit reports whether g asks for a restart of a server that only a new container may perform.
func (a *agent) aboveRestartLimit(g fleet.InstanceGoal) bool {
	return a.cfg.RestartLimit != nil && g.Kind == fleet.KindRedis && g.Restart > *a.cfg.RestartLimit
}
