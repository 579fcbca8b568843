package settings

import (
	"context"
	"errors"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// announceZone keeps a server's availability-zone equal to the zone in its goal.
func (k *Checker) announceZone(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	server, _ := k.Observer.Connections(g.ID)
	noZone := g.Zone == "" && !s.Facts.Memory.AnnouncesZone
	if noZone || server == nil || s.Info == nil || s.Unmoved || s.Facts.Identity != g.GroupID {
		return
	}
	changed, err := k.Applier.AnnounceZone(ctx, apply.Target{Goal: g, Redis: server}, &s.Facts.Memory)
	if changed {
		k.Observer.ResetDrift(g.ID)
	}
	if errors.Is(err, apply.ErrZoneName) || redis.Refused(err) && !redis.Busy(err) && !s.Info.Loading {
		k.Warn(g, "cannot set "+fleet.ZoneDirective, err.Error())
	} else if err != nil {
		k.Log.WithError(err).WithField("instance", g.ID).Debug("cannot set the server's zone; retrying")
	}
}
