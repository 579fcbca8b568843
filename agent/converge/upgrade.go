package converge

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// upgrade adds to an instance's steps those of an upgrade. Nothing is ended before it is known that the engine is there.
func upgrade(g *fleet.InstanceGoal, in Instance, steps []Step) []Step {
	if refuse(g, in) != "" || !in.Memory.Started || g.Assigned != fleet.Running {
		return steps
	}
	if g.Upgrade > in.Memory.Upgraded {
		// In whatever state it is: systemd starts one that ends by itself, with the program that its unit names.
		set := Step{Kind: SetEngine, Instance: g.ID, Reason: "its next start is to be one of " + g.EngineSpec().String()}
		return slices.DeleteFunc(append([]Step{set}, steps...), func(s Step) bool { return s.Kind == Restart })
	}
	// A sentinel that systemd keeps starting is stopped, so that the agent starts it, with a file that the engine takes.
	if g.Kind == fleet.KindSentinel && g.Restart > in.Memory.Restarted && (in.Unit.State == fleet.UnitActivating || spare(g, in.Sentinel)) {
		return []Step{{Kind: Restart, Instance: g.ID, Reason: "its turn in an upgrade has come"}}
	}
	return steps
}

// spare: a sentinel is not needed now. A goal can come late, so that is decided here too (promise one-at-a-time).
func spare(g *fleet.InstanceGoal, s *Sentinel) bool {
	return s != nil && !s.Replaces && !slices.ContainsFunc(g.Sentinels, func(m fleet.Member) bool { return m.Addr != g.Addr && !s.Reached[m.ID] })
}

// NextStart is the goal's Restart that a start now stands for: no new one, while its unit names the program from before.
func NextStart(g *fleet.InstanceGoal, m Memory) int {
	if g.Upgrade > m.Upgraded && m.Started {
		return m.Restarted
	}
	return g.Restart
}
