package sentinel

import (
	"cmp"
	"time"

	"github.com/redfleet/redfleet/internal/fence"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Quickest is how the sentinels watch at their most hasty. They differ from each other, and from a goal, while
// a change is on its way and after a machine was away. Who wants to be there before any of them acts goes by this.
func Quickest(m fleet.Monitor, views []fence.SentinelView) fleet.Monitor {
	for _, v := range views {
		m.DownAfter = min(m.DownAfter, cmp.Or(fleet.Duration(v.DownAfter), m.DownAfter))
		m.Quorum = min(m.Quorum, cmp.Or(v.Quorum, m.Quorum))
	}
	return m
}

// slowest are the times for which somebody waits who wants each sentinel to have had its turn.
func slowest(c fence.Case) (downAfter, failoverTimeout time.Duration) {
	downAfter, failoverTimeout = c.DownAfter, c.FailoverTimeout
	for _, v := range c.Sentinels {
		downAfter, failoverTimeout = max(downAfter, v.DownAfter), max(failoverTimeout, v.FailoverTimeout)
	}
	return downAfter, failoverTimeout
}
