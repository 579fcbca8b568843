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
	presentWithData := slices.ContainsFunc(c.Answers, func(a newest.Answer) bool { return a.Unavailable && a.Data })
	return isCache(g) && waited >= cacheWait && !presentWithData
}

// isCache reports whether a group has formed, and promises to keep no write.
func isCache(g *fleet.InstanceGoal) bool {
	return g.Seed == nil && !g.Config.Persistent() && !g.Config.Saves() && ReplicasNeeded(g) == 0
}

// leftBySync reports whether a cache's only data is the snapshot of its last full sync, as opposed to a copied backup.
func leftBySync(g *fleet.InstanceGoal, in Instance) bool {
	return isCache(g) && in.Memory.Knows(in.Disk.Dataset.ReplID)
}
