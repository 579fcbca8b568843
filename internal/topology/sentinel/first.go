package sentinel

import (
	"fmt"

	"github.com/redfleet/redfleet/internal/fence"
	"github.com/redfleet/redfleet/internal/fleet"
)

// First decides for an instance that never ran on this node: as its seed says while the
// group forms, and later as the sentinels say.
func (Topology) First(c fence.Case) fence.Decision {
	named, votes, answered := majorityMaster(c.Sentinels)
	need := len(c.Sentinels)/2 + 1
	switch {
	case c.Seed != nil && !movedOn(c, named, votes >= need):
		return forming(c)
	case votes < need:
		return noMajority(c, fmt.Sprintf(
			"it is new here, and only %d of %d sentinels agree on a master (%d answered); where the others lost their folders too, make the group again over its data: redfleet group remove, then apply", votes, len(c.Sentinels), answered))
	case named != c.Self.Addr:
		if d, held := fence.CameLate(c, named); held {
			return d
		}
		// Sentinels learn of a replica from its master alone: one that begins to follow
		// a master which is being replaced would stay with it, unknown to all of them. A
		// sentinel, which asks here without an address, hears of the new one from its
		// peers, to which its agent introduces it, and its vote may be needed.
		if v, ok := switching(c.Sentinels); ok && c.Self.Addr != (fleet.Addr{}) {
			return fence.Hold("failover-under-way", fmt.Sprintf("it is new here, and the sentinel on %s is failing over", v.Node))
		}
		return decideFollow(c, named)
	}
	// The sentinels know this node, which has forgotten itself: a machine that
	// was made anew. What it held is unknown and so counts as data.
	c.Self.HadData = true
	return gaveUp(c, decideNamed(c, need))
}

// movedOn: while the group forms, its sentinels have made another server the master than
// the elected one. For a server that is new by then, or has lost its disk, the seed is of
// the past: it would follow one that follows it.
func movedOn(c fence.Case, named fleet.Addr, majority bool) bool {
	return c.Self.Addr != c.Seed.Master && majority && named != c.Seed.Master
}

// forming: the seed's role counts, unless the group's sentinels run already where this is
// the elected master: they know the replicas from their first file, and may have counted
// this node out before it ever ran and be about to promote one (hazard S20). From their
// majority on it starts as any old master does.
func forming(c fence.Case) fence.Decision {
	named, votes, answered := majorityMaster(c.Sentinels)
	need := len(c.Sentinels)/2 + 1
	switch {
	case c.Seed.Master != c.Self.Addr:
	case votes >= need && named != c.Self.Addr:
		if d, held := fence.CameLate(c, named); held {
			return d
		}
		return decideFollow(c, named) // with its own data or without
	case !c.Seed.Fresh && !c.Self.HasData: // it lost what it was elected for
	case votes >= need:
		return decideNamed(c, need)
	case answered >= need:
		// One has promoted a replica and the others are about to hear of it.
		return fence.Hold("forming-disagree", fmt.Sprintf(
			"it was elected as the initial master, and the %d sentinels that answer name different masters: waiting until they agree", answered))
	}
	return fence.Forming(c)
}
