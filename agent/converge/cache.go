package converge

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// cacheWait is how long a group without persistence waits for an absent copy. That copy has data only if its node is merely
// cut off, and the level fast does not promise to keep it.
const cacheWait = 10 * time.Second

// GivesUpAbsent reports whether a cache that has had no master for a time continues without the servers that do not answer.
func GivesUpAbsent(g *fleet.InstanceGoal, c fence.Copies, waited time.Duration) bool {
	cache := !g.Config.Persistent() && !g.Config.Saves() && ReplicasNeeded(g) == 0
	presentWithData := slices.ContainsFunc(c.Answers, func(a newest.Answer) bool { return a.Unavailable && a.Data })
	return cache && g.Seed == nil && waited >= cacheWait && !presentWithData
}
