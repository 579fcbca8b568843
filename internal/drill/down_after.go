package drill

import (
	"cmp"

	"github.com/redfleet/redfleet/internal/fleet"
)

// shortestDownAfter returns the shortest current or pending down-after among the group's sentinels. Writes
// must not be paused long enough for any sentinel to consider the master down.
func shortestDownAfter(w fleet.State, g fleet.InstanceGoal) fleet.Duration {
	least := g.Monitor.DownAfter
	for _, m := range g.Sentinels {
		report := w.Reports[m.Node].Report
		if inst := report.Instance(fleet.NewInstanceID(fleet.KindSentinel, g.Group, m.Addr.Port)); inst != nil && inst.Sentinel != nil {
			least = min(least, cmp.Or(inst.Sentinel.DownAfter, least))
		}
	}
	return least
}
