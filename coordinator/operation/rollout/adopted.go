package rollout

import (
	"cmp"
	"slices"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
)

// moveSentinels restarts the adopted sentinels that still run under their old units, one at a time. All servers must be done.
// If decided is false, none is left.
func (g group) moveSentinels() (_ decision, decided bool) {
	rolling := g.withWaitReset()
	var unmoved []string
	for _, i := range g.instances(fleet.KindSentinel) {
		rep := cmp.Or(g.liveReport(i), &fleet.InstanceReport{Reason: "no report received"})
		switch {
		case slices.Contains(rolling.Sentinels, i.node):
			if rep.Under != "" || rep.Sentinel == nil || rep.Sentinel.Restarted < g.rec.Settings.Change {
				return g.wait("the sentinel on "+i.node+" has not moved to redfleet's unit yet", rep.Reason), true
			}
		case i.goal.Adopted != nil && !i.goal.Adopted.Moved && !rep.Moved:
			unmoved = append(unmoved, i.node)
		}
	}
	if len(unmoved) == 0 || !rolling.Again {
		return decision{}, false
	}
	if d, waits := g.drained(); waits {
		return d, true
	}
	if d, closed := g.gate(assess.Group(g.state, g.rec.Name)); closed {
		return d, true
	}
	rolling.Sentinels = append(slices.Clone(rolling.Sentinels), unmoved[0])
	return decision{step: g.write(rolling)}, true
}
