package agent

import (
	"context"
	"strconv"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// enforceClosure keeps the server of a group that was cut over from accepting writes, until the group is reopened.
func (a *agent) enforceClosure(ctx context.Context, g fleet.InstanceGoal, password secret.Password, s *observe.Seen) {
	phase := apply.ClosurePhase(g, s.Facts.Memory)
	closed := phase.Closes()
	staysOpen := !closed && s.Facts.Memory.Closure == ""
	notInstalled := s.Facts.Identity != g.GroupID && !s.Unmoved
	if staysOpen || g.Kind != fleet.KindRedis || g.Assigned != fleet.Running || notInstalled {
		return
	}
	if closed { // first, so that a reopening undoes whatever follows
		if a.updateMemory(ctx, g, s, func(m *converge.Memory) { m.Closure = phase }); s.Facts.Memory.Closure != phase {
			return
		}
	}
	server, _ := a.observer.Connections(g.ID)
	running := server != nil && s.Info != nil
	live := running && (phase != fleet.CutoverClosing || s.Info.Role != fleet.RoleMaster)
	switch err := a.applier.StoreClosure(ctx, apply.Target{Goal: g, Password: password, Redis: server}, closed, live); {
	case err != nil:
		a.settings.Warn(g, "cannot apply the cutover phase "+string(phase), err.Error())
	case running && !closed:
		a.updateMemory(ctx, g, s, func(m *converge.Memory) { m.Closure, m.ClosureID = "", "" })
		a.observer.ResetDrift(g.ID)
	case running && g.Cutover.ID != "":
		a.updateMemory(ctx, g, s, func(m *converge.Memory) { m.ClosureID = g.Cutover.ID })
	}
	if running && strconv.Itoa(s.Info.MinReplicas) == redis.FrozenReplicas { // intended, so no check or alert sees it
		info := *s.Info
		info.MinReplicas, info.GoodReplicas = 0, 0
		s.Info = &info
	}
}
