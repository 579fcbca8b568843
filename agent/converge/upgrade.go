package converge

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// upgrade adds engine upgrade steps. Restarts wait until the engine is known to be installed.
func upgrade(g *fleet.InstanceGoal, in Instance, steps []Step) []Step {
	if blockedReason(g, in) != "" || !in.Memory.Started || g.Assigned != fleet.Running || unmoved(g, in) {
		return steps
	}
	if g.Upgrade > in.Memory.Upgraded {
		// Do this in any state, since systemd restarts an exited instance with the unit's binary.
		set := Step{Kind: SetEngine, Instance: g.ID, Reason: "its next start will use " + g.EngineSpec().String()}
		return slices.DeleteFunc(append([]Step{set}, steps...), func(s Step) bool { return s.Kind == Restart })
	}
	// Stop a crash-looping sentinel too, so that the agent restarts it with a compatible file.
	if g.Kind == fleet.KindSentinel && g.Restart > in.Memory.Restarted &&
		(in.Unit.State == fleet.UnitActivating || canSpareSentinel(g, in.Sentinel)) {
		return []Step{{Kind: Restart, Instance: g.ID, Reason: "it is next in an upgrade"}}
	}
	return steps
}

// canSpareSentinel reports whether the group can spare a sentinel now. Goals can arrive late, so the agent
// checks this too (promise one-at-a-time).
func canSpareSentinel(g *fleet.InstanceGoal, s *Sentinel) bool {
	return s != nil && !s.Replaces && !slices.ContainsFunc(g.Sentinels, func(m fleet.Member) bool { return m.Addr != g.Addr && !s.Reached[m.ID] })
}

// NextStart returns the Memory.Restarted value to record for a start. It does not advance while the
// unit still runs the old engine.
func NextStart(g *fleet.InstanceGoal, m Memory) int {
	if g.Upgrade > m.Upgraded && m.Started {
		return m.Restarted
	}
	return g.Restart
}
