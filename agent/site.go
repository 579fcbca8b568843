package agent

import (
	"context"
	"slices"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
)

// persistSite persists the site's state before any step acts on it.
func (a *agent) persistSite(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	if c := s.Facts.Site; c != nil && s.Facts.Problem == "" {
		a.updateMemory(ctx, g, s, func(m *converge.Memory) {
			m.Site = m.Site.With(c.Memory.Site)
			if s.Cluster != nil {
				m.Site.Slots = m.Seat.Slots
			}
		})
	}
}

// losesSite reports whether next omits a group's site state, which would let a standby accept
// writes.
func (a *agent) losesSite(next fleet.Goal) bool {
	return a.goal != nil && slices.ContainsFunc(next.Instances, func(g fleet.InstanceGoal) bool {
		was, known := a.instanceGoal(g.ID)
		return known && was.GroupID == g.GroupID && was.Site != nil && g.Site == nil && g.Assigned == fleet.Running
	})
}
