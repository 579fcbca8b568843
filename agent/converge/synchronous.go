package converge

import (
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/roles"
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
	if master := expectedMaster(g, in, d); linkedTo(in.Servers, master) > 0 {
		return master
	}
	return d.Follow
}

// expectedMaster returns the master that a starting replica will follow, also if an in-sync set attaches it later.
func expectedMaster(g *fleet.InstanceGoal, in Instance, d fence.Decision) fleet.Addr {
	if in.owner(g) != roles.InSyncSet || !d.Start {
		return d.Follow
	}
	named, _, _ := fleet.MostNamed(in.Sentinels, fence.SentinelView.Vote)
	return named
}

func planPassive(g *fleet.InstanceGoal, in Instance) []Step {
	active := roles.OwnerOf(g, false).Allows(roles.SentinelFailover) // a dormant site's sentinels are stopped instead
	if active && !in.Memory.Passive || !active && IsPassive(in) {
		return nil
	}
	return []Step{{Kind: SetPassive, Instance: g.ID, Invocation: in.Unit.Invocation, Reason: "agents assign the roles of a synchronous group"}}
}
