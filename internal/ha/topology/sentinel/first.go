package sentinel

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// First decides an instance's first start on this node, using the seed during bootstrap and the
// sentinels afterwards.
func (Topology) First(c fence.Case) fence.Decision {
	named, votes, answered := fleet.MostNamed(c.Sentinels, fence.SentinelView.Vote)
	need := fleet.Majority(len(c.Sentinels))
	switch {
	case c.Seed != nil && !movedOn(c, named, votes >= need):
		return forming(c)
	case votes < need:
		return noMajority(c, fmt.Sprintf(
			"it is new on this node, and only %d of %d sentinels agree on a master (%d responded); if most nodes lost their "+
				"directories, override this rule for one new sentinel or, if no server runs, recreate the group with redfleet group remove and apply. "+
				"That loses whatever only the missing servers have (the amount is unknown)", votes, len(c.Sentinels), answered))
	case named != c.Self.Addr:
		if d, held := fence.CameLate(c, named); held {
			return d
		}
		// Sentinels discover replicas only through the master, so a replica that attaches during a
		// failover would be stranded. A new sentinel (no Self.Addr) need not wait: its agent
		// introduces it to peers that announce the new master, and its vote may be needed.
		if v, ok := switching(c.Sentinels); ok && c.Self.Addr != (fleet.Addr{}) {
			return fence.Hold("failover-under-way", fmt.Sprintf("it is new on this node, and the sentinel on %s is performing a failover", v.Node))
		}
		return decideFollow(c, named)
	}
	// The sentinels name this node, but it has no local state, as after a reinstall. Assume that it
	// had data.
	c.Self.HadData = true
	return gaveUp(c, decideNamed(c, need))
}

// movedOn reports whether the sentinels replaced the elected master during bootstrap. The seed is
// then stale, and could make a new or wiped server replicate from its own replica.
func movedOn(c fence.Case, named fleet.Addr, majority bool) bool {
	return c.Self.Addr != c.Seed.Master && majority && named != c.Seed.Master
}

// forming applies the seed's role, unless this is the elected master and a majority of the
// sentinels is already running. They know the replicas from their initial configuration and may be
// about to promote one (hazard S20), so the rules for a returning master apply.
func forming(c fence.Case) fence.Decision {
	named, votes, answered := fleet.MostNamed(c.Sentinels, fence.SentinelView.Vote)
	need := fleet.Majority(len(c.Sentinels))
	if d, held := holdIfReplaced(c); held && votes < need {
		return d
	}
	switch {
	case c.Seed.Master != c.Self.Addr:
	case votes >= need && named != c.Self.Addr:
		if d, held := fence.CameLate(c, named); held {
			return d
		}
		return decideFollow(c, named) // with its own data or without
	case !c.Seed.Fresh && !c.Self.HasData: // it lost the data that it was elected for
	case votes >= need:
		return decideNamed(c, need)
	case answered >= need:
		// One sentinel promoted a replica, and the others do not know yet.
		return fence.Hold("forming-disagree", fmt.Sprintf(
			"it was elected as the initial master, but the %d responding sentinels name different masters: waiting for them to agree", answered))
	}
	return fence.Forming(c)
}

// holdIfReplaced holds an empty server that was not elected, once clients have written and until the elected master
// responds as master. This server may have been promoted and then lost its disk. The others would then refuse to
// follow it while it runs empty, and the sentinels would have no replica to promote.
func holdIfReplaced(c fence.Case) (fence.Decision, bool) {
	leads := func(s fence.ServerView) bool { return s.Addr == c.Seed.Master && s.Role == fleet.RoleMaster }
	if !c.Seed.Written || c.Seed.Master == c.Self.Addr || c.Self.HasData || slices.ContainsFunc(c.Servers, leads) {
		return fence.Decision{}, false
	}
	return fence.Hold("forming-disagree", fmt.Sprintf(
		"the group is forming with %s as its master, which does not respond as master: waiting for it or for a majority of the sentinels", c.Seed.Master)), true
}
