package sentinel

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fence"
)

// byLot says what ends the wait of a master whose failover has not come in a whole round, where
// not every sentinel could carry it out (hazard S23). Each round is led by whoever is first, and
// one that finds no replica gives up. The master does not start instead: the able one may be
// elected in that very moment.
func byLot(c fence.Case, able string) string {
	i := slices.IndexFunc(c.Sentinels, func(v fence.SentinelView) bool { return v.Answered && !v.Tilt && len(v.Promotable) == 0 })
	if i < 0 || c.DownFor <= 2*c.FailoverTimeout {
		return ""
	}
	return fmt.Sprintf("; the one on %s can promote none, and chance says who leads each try: to end that, give SENTINEL FAILOVER to the sentinel on %s",
		c.Sentinels[i].Node, able)
}
