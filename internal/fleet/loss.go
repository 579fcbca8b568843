package fleet

import (
	"time"
)

// minLostAfter leaves time to repeat a lost heartbeat before the master's lease expires.
const minLostAfter = Duration(500 * time.Millisecond)

// lostAfterMargin is how far down_after should exceed lost_after. The request needs 1.5 s of down-after left, and a
// sentinel's last reply from the master can be a second older than the loss.
const lostAfterMargin = Duration(3 * time.Second)

// DetectsLoss reports whether lost_after is set, and short enough to act before the sentinels do (hazard S18).
func (m Monitor) DetectsLoss() bool {
	return m.LostAfter > 0 && m.LostAfter <= m.DownAfter/4 && m.DownAfter >= MinEvidence
}

func (v *validator) lostAfter(path string, g GroupSpec) {
	m, majority := g.Monitor(), Majority(len(g.Sentinel.Nodes))
	downAfter := max(4*m.LostAfter, m.LostAfter+lostAfterMargin)
	switch {
	case m.LostAfter == 0:
	case m.LostAfter < minLostAfter:
		v.errorf(path, "%s is too short: one lost packet would pause the master; use %q or more", m.LostAfter, minLostAfter)
	case g.IsSynchronous() && m.LostAfter.Std() < MaxBusy:
		v.warnf(path, "a synchronous group then also replaces a master that is only busy for %s, as with a "+
			"slow command or a fork; remove this line to replace an unreachable master after %s, and a busy one "+
			"after %s", m.LostAfter, defaultSynchronousLostAfter, MaxBusy)
	case g.IsSynchronous(): // the sentinels take no part
	case !m.DetectsLoss():
		v.warnf(path, "it has no effect with down_after = %q; use down_after = %q or more, or remove this line",
			m.DownAfter, downAfter)
	case m.Quorum < majority:
		v.warnf(path, "it has no effect with a quorum below the majority; use quorum = %d, or remove this line", majority)
	case m.DownAfter < downAfter:
		v.warnf(path, "with down_after = %q, a master can pause and still not be replaced early; use down_after = %q or more",
			m.DownAfter, downAfter)
	}
}
