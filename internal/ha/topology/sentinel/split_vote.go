package sentinel

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/ha/fence"
)

// splitVoteAdvice returns advice for a failover that is a full round overdue when only some sentinels can
// promote a replica (hazard S23). Each round has a random leader, which gives up if it has no
// candidate. The master stays blocked, because the capable sentinel could be elected at any moment.
func splitVoteAdvice(c fence.Case, able string) string {
	i := slices.IndexFunc(c.Sentinels, func(v fence.SentinelView) bool { return v.Answered && !v.Tilt && len(v.Promotable) == 0 })
	if i < 0 || c.DownFor <= 2*c.FailoverTimeout {
		return ""
	}
	return fmt.Sprintf("; the sentinel on %s has no replica to promote, and each attempt has a random leader: to fail over now, send "+
		"SENTINEL FAILOVER to the sentinel on %s",
		c.Sentinels[i].Node, able)
}
