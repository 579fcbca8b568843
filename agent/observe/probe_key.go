package observe

import (
	"context"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// readProbe returns the probe key's value. If that key was deleted since info counted it, it corrects the count, because
// the group would be recorded as having had data.
func (o *Observer) readProbe(
	ctx context.Context, g fleet.InstanceGoal, s *instanceState, info *redis.Info,
) (string, error) {
	mayExist := !s.probeClear
	value := o.probeKey(ctx, g, s)
	if mayExist && value == "" && info.Keys == 1 {
		again, err := s.server.Observe(ctx)
		info.Keys = min(info.Keys, again.Keys)
		return "", err
	}
	return value, nil
}
