package boot

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// recordStop records which master is running when the server stops as planned. That master will have writes that no
// other agent sees if the entire group stops, and it syncs its AOF before it exits.
func (n nodeState) recordStop(ctx context.Context, o Options, via redis.Network, in redis.Info) error {
	master := fleet.NodeAt(n.instance.Servers, n.runningMaster(ctx, via, in))
	if master == "" {
		return nil
	}
	return effect.New(o.Hook).Do(ctx, apply.LabelRemember, func(context.Context) error {
		_, err := state.UpdateInstance(n.store, n.instance.ID, func(s *converge.Memory) { s.StoppedUnder = master })
		return err
	})
}

// runningMaster returns the group's master if it runs. A link's status alone does not show that: it stays up after the
// master has lost power, and is down during a switchover.
func (n nodeState) runningMaster(ctx context.Context, via redis.Network, in redis.Info) fleet.Addr {
	switch {
	case in.Role == "": // the server has exited or is not responding
		return fleet.Addr{}
	case in.Role == fleet.RoleMaster:
		return n.instance.Addr
	case in.LinkUp && in.LinkIdle <= time.Second:
		return fleet.Unalias(n.instance.Servers, in.Master)
	}
	_, servers := observe.Group(ctx, via, n.instance, n.password)
	for _, s := range servers {
		if s.Role == fleet.RoleMaster {
			return s.Addr
		}
	}
	return fleet.Addr{}
}
