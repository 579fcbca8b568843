package agent

import (
	"context"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/distro"
	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/internal/fleet"
)

// newGate returns the agent's gate, or nil if the platform requires no preflight.
func (a *agent) newGate() *preflight.Gate {
	if !a.platform.RequiresPreflight() {
		return nil
	}
	g := &preflight.Gate{Now: a.now, Wake: a.wakeUp, Check: a.outside.Preflight}
	if g.Check == nil {
		g.Check = a.preflight
	}
	return g
}

func (a *agent) preflight(ctx context.Context, goal fleet.Goal) preflight.Document {
	resume := a.unmanaged.Pause()
	defer resume()
	a.clearDistro(ctx, goal)
	return preflight.Run(ctx, preflight.ForAgent(ctx, a.cfg, goal, a.client), a.cfg.PreflightIgnore)
}

// clearDistro takes the distribution's unused units out of service (hazard E2). Preflight reports
// those in use.
func (a *agent) clearDistro(ctx context.Context, goal fleet.Goal) {
	err := distro.Clear(ctx, a.effects, adoptedUnits(&goal), func(what string) {
		a.log.Warn(what)
		a.pub.RecordEvent(fleet.Event{What: "on " + a.cfg.Node + " " + what, Why: "at its next start it would take a port that a redfleet instance needs"})
	})
	if err != nil {
		a.log.WithError(err).Warn("cannot check or disable the distribution's Redis")
	}
}

// adoptedUnits returns the distribution's units that goal has adopted.
func adoptedUnits(goal *fleet.Goal) (units []string) {
	if goal == nil {
		return nil
	}
	for _, g := range goal.Instances {
		if g.Adopted != nil {
			units = append(units, g.Adopted.Unit)
		}
	}
	return units
}

// applyPreflightGate blocks new instances until the node passes preflight, and runs the checks of a spare.
func (a *agent) applyPreflightGate(ctx context.Context, facts converge.Facts, out *converge.Outcome) {
	a.spareResults = a.gate.CheckAsSpare(ctx, *a.goal)
	reason, changed := a.gate.BlockNew(ctx, *a.goal, facts, out)
	if changed {
		a.log.Error(reason)
		a.pub.RecordEvent(fleet.Event{What: a.cfg.Node + " is blocked from installing new instances", Why: reason})
	}
}
