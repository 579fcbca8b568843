package agent

import (
	"context"
	"errors"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// announceZone keeps a server's availability-zone equal to the zone in its goal.
func (a *agent) announceZone(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	server, _ := a.observer.Connections(g.ID)
	if g.Zone == "" && !s.Facts.Memory.AnnouncesZone || server == nil || s.Info == nil || s.Unmoved || s.Facts.Identity != g.GroupID {
		return
	}
	changed, err := a.applier.AnnounceZone(ctx, apply.Target{Goal: g, Redis: server}, &s.Facts.Memory)
	if changed {
		a.observer.ResetDrift(g.ID)
	}
	if errors.Is(err, apply.ErrZoneName) || redis.Refused(err) && !redis.Busy(err) && !s.Info.Loading {
		a.warnOfDirective(g, "cannot set "+fleet.ZoneDirective, err.Error())
	} else if err != nil {
		a.log.WithError(err).WithField("instance", g.ID).Debug("cannot set the server's zone; retrying")
	}
}
