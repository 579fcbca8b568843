package fence

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// holdIfUnrelated holds an instance whose files have a replication ID unrelated to the group's, as after a
// disk swap or with another group's backup. A sync would wipe either the instance or its replicas
// (hazard S14; seen on Redis 7.0.15), so it is held before any sentinel can see it.
//
// This requires evidence: a responding server with data and a replication ID that the instance once
// had, or a master if the instance never ran here. Otherwise the files may be the newest, because a
// server with an AOF returns from a power loss with a new ID.
func holdIfUnrelated(c Case) (Decision, bool) {
	s := c.Self
	if c.Seed != nil || !s.HasData || s.Lineage == "" || s.Lineage == s.ReplID || slices.Contains(s.Lineages, s.Lineage) {
		return Decision{}, false
	}
	if c.Copies.HasTerm(s.Lineage) { // the server can follow a new master after its agent has stopped
		return Decision{}, false
	}
	// A cluster's replica makes up an ID when it loads its AOF. If it stops before it has synced, its snapshot has that ID at
	// offset 0, and the agent may never have seen it.
	if c.Cluster != nil && s.Ran && s.Offset == 0 {
		return Decision{}, false
	}
	var proof *ServerView
	for i := range c.Servers {
		v := &c.Servers[i]
		switch {
		case !v.Answered || v.Keys == 0:
		case v.ReplID == s.Lineage, v.ReplID2 == s.Lineage:
			return Decision{}, false
		case slices.Contains(s.Lineages, v.ReplID), slices.Contains(s.Lineages, v.ReplID2),
			!s.Ran && len(s.Lineages) == 0 && v.Role == fleet.RoleMaster:
			proof = v
		}
	}
	if proof == nil {
		return Decision{}, false
	}
	return Hold("foreign-data", fmt.Sprintf(
		"its data files have replication ID %s, which it never had on this node, while %s has the group's history: the files come from "+
			"another group or disk, and a sync would wipe them. Move them out of its directory; it then starts empty and syncs",
		s.Lineage, proof.Addr)), true
}
