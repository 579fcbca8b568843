package agent

import (
	"context"
	"slices"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
)

// rememberTLS keeps the stage at which an instance was last seen, for which the next one waits.
func (a *agent) rememberTLS(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	if s.AtStage && s.Facts.Problem == "" {
		a.note(ctx, g, s, func(m *converge.Memory) { m.TLS, m.TLSOf = g.TLS, g.GroupID })
	}
}

func tlsReport(g fleet.InstanceGoal, s observe.Seen, failed string) fleet.TLSReport {
	r := fleet.TLSReport{ClearClients: s.Facts.TLS.Clients}
	if s.Facts.Memory.TLSOf == s.Facts.Identity {
		r.Way = s.Facts.Memory.TLS
	}
	if g.TLS.Step > 0 && !s.AtStage {
		r.Waits = firstOf(failed, s.Answer)
		if s.Facts.TLS.MasterBehind {
			r.Waits = "its master goes first"
		}
	}
	return r
}

// switching: an instance waits for its master to switch, and is to follow soon.
func switching(seen map[fleet.InstanceID]observe.Seen) bool {
	for _, s := range seen {
		if s.Facts.TLS.MasterBehind {
			return true
		}
	}
	return false
}

// losesTLS: a goal says nothing of the TLS of a group that has some. Its instances would begin to speak clear.
func (a *agent) losesTLS(next fleet.Goal) bool {
	return a.goal != nil && slices.ContainsFunc(next.Instances, func(g fleet.InstanceGoal) bool {
		was, known := a.instance(g.ID)
		return known && was.GroupID == g.GroupID && was.Assigned == fleet.Running && was.TLS.Secure() && g.TLS.Step == 0 && g.Assigned == fleet.Running
	})
}

// skipsTLS: a goal from before the way back has a stage of TLS at which the instance, as it runs, could not be reached.
func (a *agent) skipsTLS(next fleet.Goal) bool {
	return a.goal != nil && slices.ContainsFunc(next.Instances, func(g fleet.InstanceGoal) bool {
		was, known := a.instance(g.ID)
		return known && was.GroupID == g.GroupID && was.Assigned == fleet.Running && g.Assigned == fleet.Running &&
			g.TLS.Step < was.TLS.Step && !was.TLS.Stage.Towards(g.TLS.Stage).From(g.TLS.Stage)
	})
}
