package fence

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Forming decides the first start of an instance in a forming group, using the role from the seed.
// A node elected for its data must still have it (no-empty-master), and a node with data never
// replicates from an empty one (data-wins).
func Forming(c Case) Decision {
	elected := c.Seed.Master == c.Self.Addr
	switch {
	case elected && !c.Seed.Fresh && !c.Self.HasData:
		return Hold("no-empty-master",
			"it was elected initial master of a group with data, but its data is now missing: restore its data directory")
	case elected:
		// This may not be the first start: the node may have lost its disk during bootstrap, after
		// client writes reached its replicas (no-empty-master).
		if d, lost := LostData(c); lost {
			return d
		}
		return Start("seed", fleet.Addr{}, "elected as the initial master")
	}
	if d, held := CameLate(c, c.Seed.Master); held {
		return d
	}
	return Follow(c, "seed", c.Seed.Master, fmt.Sprintf("the elected initial master is %s", c.Seed.Master))
}

// CameLate holds an instance that has data although no node had any at the election, unless the
// data came from master. A snapshot may lack a replication ID.
func CameLate(c Case, master fleet.Addr) (d Decision, held bool) {
	if c.Seed == nil || !c.Seed.Fresh || !c.Self.HasData || sameLineage(c, master) {
		return Decision{}, false
	}
	return Hold("data-wins", fmt.Sprintf("%s was elected initial master when no node had data, but this node now has data that a sync "+
		"would wipe: move the data files out of its directory, or recreate the group from them", master)), true
}

// sameLineage reports whether master responds and shares the replication ID of the instance's
// files.
func sameLineage(c Case, master fleet.Addr) bool {
	return slices.ContainsFunc(c.Servers, func(s ServerView) bool {
		return s.Addr == master && s.Answered && c.Self.Lineage != "" && (s.ReplID == c.Self.Lineage || s.ReplID2 == c.Self.Lineage)
	})
}
