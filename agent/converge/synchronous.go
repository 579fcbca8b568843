package converge

import (
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// SetPassive takes away a sentinel's ability to change roles if its group is synchronous, and otherwise restores it.
const SetPassive Kind = "set-passive"

// IsPassive reports whether a running sentinel is known to be unable to change roles.
func IsPassive(in Instance) bool {
	return in.Memory.Passive && in.Memory.PassiveIn == in.Unit.Invocation
}

// upstream returns the master from which a starting server can expect a sync. In a synchronous group, where every server
// starts detached, that master must have another replica, because the server may give up its files or stay stopped.
func upstream(g *fleet.InstanceGoal, in Instance, d fence.Decision) fleet.Addr {
	if g.Synchronous == 0 || !d.Start {
		return d.Follow
	}
	named, _, _ := fleet.MostNamed(in.Sentinels, fence.SentinelView.Vote)
	if linkedTo(in.Servers, named) > 0 {
		return named
	}
	return d.Follow
}

func planPassive(g *fleet.InstanceGoal, in Instance) []Step {
	if g.Synchronous == 0 && !in.Memory.Passive || g.Synchronous > 0 && IsPassive(in) {
		return nil
	}
	return []Step{{Kind: SetPassive, Instance: g.ID, Invocation: in.Unit.Invocation, Reason: "agents assign the roles of a synchronous group"}}
}
