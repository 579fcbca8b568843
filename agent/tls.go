package agent

import (
	"context"
	"slices"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
)

// persistTLSStage persists the TLS stage that an instance has reached. The next stage waits on it.
func (a *agent) persistTLSStage(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	if s.AtStage && s.Facts.Problem == "" {
		a.updateMemory(ctx, g, s, func(m *converge.Memory) { m.TLS, m.TLSOf = g.TLS, g.GroupID })
	}
}

// awaitingTLSSwitch reports whether an instance is waiting for its master to switch protocols.
func awaitingTLSSwitch(seen map[fleet.InstanceID]observe.Seen) bool {
	for _, s := range seen {
		if s.Facts.TLS.MasterBehind {
			return true
		}
	}
	return false
}

// losesTLS reports whether next omits a group's TLS state, which would revert it to plaintext.
func (a *agent) losesTLS(next fleet.Goal) bool {
	return a.goal != nil && slices.ContainsFunc(next.Instances, func(g fleet.InstanceGoal) bool {
		was, known := a.instanceGoal(g.ID)
		return known && was.GroupID == g.GroupID && was.Assigned == fleet.Running && was.TLS.Secure() && g.TLS.Step == 0 && g.Assigned == fleet.Running
	})
}

// skipsTLS reports whether next predates a TLS rollback, and has a stage at which a running
// instance would be unreachable.
func (a *agent) skipsTLS(next fleet.Goal) bool {
	return a.goal != nil && slices.ContainsFunc(next.Instances, func(g fleet.InstanceGoal) bool {
		was, known := a.instanceGoal(g.ID)
		return known && was.GroupID == g.GroupID && was.Assigned == fleet.Running && g.Assigned == fleet.Running &&
			g.TLS.Step < was.TLS.Step && !was.TLS.Stage.Towards(g.TLS.Stage).From(g.TLS.Stage)
	})
}
