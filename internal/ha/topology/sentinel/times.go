package sentinel

import (
	"cmp"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// WithLowestThresholds returns m with the lowest down-after and quorum of any sentinel, for callers that must
// act before a sentinel does. Settings can differ during a change or after a node was offline.
func WithLowestThresholds(m fleet.Monitor, views []fence.SentinelView) fleet.Monitor {
	for _, v := range views {
		m.DownAfter = min(m.DownAfter, cmp.Or(fleet.Duration(v.DownAfter), m.DownAfter))
		m.Quorum = min(m.Quorum, cmp.Or(v.Quorum, m.Quorum))
	}
	return m
}

// longestTimeouts returns the longest timeouts of any sentinel, for callers that must outwait them all.
func longestTimeouts(c fence.Case) (downAfter, failoverTimeout time.Duration) {
	downAfter, failoverTimeout = c.DownAfter, c.FailoverTimeout
	for _, v := range c.Sentinels {
		downAfter, failoverTimeout = max(downAfter, v.DownAfter), max(failoverTimeout, v.FailoverTimeout)
	}
	return downAfter, failoverTimeout
}
