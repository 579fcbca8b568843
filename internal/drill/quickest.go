package drill

import (
	"cmp"

	"github.com/redfleet/redfleet/internal/fleet"
)

// quickest is the shortest down-after that a sentinel of the group has, or is about to get: writes must not be held
// for so long that any of them counts the master as down.
func quickest(w fleet.World, g fleet.InstanceGoal) fleet.Duration {
	least := g.Monitor.DownAfter
	for _, m := range g.Sentinels {
		report := w.Reports[m.Node].Report
		if inst := report.Instance(fleet.NewInstanceID(fleet.KindSentinel, g.Group, m.Addr.Port)); inst != nil && inst.Sentinel != nil {
			least = min(least, cmp.Or(inst.Sentinel.DownAfter, least))
		}
	}
	return least
}
