package agent

import (
	"context"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/site"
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

// reportSiteStep logs a site step, and records an event if it matters to operators.
func (a *agent) reportSiteStep(g fleet.InstanceGoal, s site.Step) {
	a.observer.ResetDrift(g.ID)
	a.log.WithField("instance", g.ID).Infof("site: %s: %s", s.Do, s.Reason)
	what := map[site.Action]string{
		site.Yield:  "no longer accepts writes",
		site.Freeze: "no longer accepts writes",
		site.Keep:   "saved its data as kept-N.rdb in " + apply.Dir(a.cfg.DataDir, g.ID),
		site.Stop:   "stopped replicating from the other site to protect its data",
		site.Depose: "stopped the master of the other site",
	}[s.Do]
	if what != "" {
		a.pub.RecordEvent(fleet.Event{Group: g.Group, What: fmt.Sprintf("%s on %s %s", g.ID, a.cfg.Node, what), Why: s.Reason})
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
