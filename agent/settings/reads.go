package settings

import (
	"context"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
)

// guardReads makes a replica refuse reads for as long as it lacks its group's data. It is not a planned step, because
// another step that keeps failing must not delay either change.
func (k *Checker) guardReads(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	server, _ := k.Observer.Connections(g.ID)
	frozen := s.Facts.Detached() && s.Facts.Site.Self.Cluster // nothing may persist its settings
	if server == nil || s.Facts.Redis == nil || s.Unmoved || s.Facts.Identity != g.GroupID || frozen {
		return
	}
	var err error
	t, m := apply.Target{Goal: g, Redis: server}, &s.Facts.Memory
	switch awaits := converge.AwaitsData(&g, s.Facts); {
	case awaits && s.Facts.Redis.Empty:
		var changed bool
		changed, err = k.Applier.RefuseReads(ctx, t)
		m.AwaitsData = m.AwaitsData || changed
	case !awaits && m.AwaitsData:
		err = k.Applier.AllowReads(ctx, t)
		m.AwaitsData = err != nil
	}
	if err != nil {
		k.Log.WithError(err).WithField("instance", g.ID).Debug("cannot change replica-serve-stale-data; retrying")
	}
}
