package switchover

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Replaced tells whether the master at an address was replaced by another one, which it
// is to follow: somebody typed SENTINEL FAILOVER, or it was cut off and is reached again.
// Sentinel makes it a replica too, some ten seconds later (hazard S12), and what it takes
// until then is lost.
//
// Most sentinels name the other one, and nobody names anybody under an epoch as high; it
// says itself that it is master, and was promoted out of this one's own history. So
// nothing leads back but another failover.
func Replaced(self fleet.Addr, servers []Server, sentinels []Sentinel) (by fleet.Member, yes bool) {
	f := Facts{Servers: servers, Sentinels: sentinels}
	old, epoch, votes := f.server(self), uint64(0), 0
	if old.Error != "" || old.Role != fleet.RoleMaster {
		return by, false
	}
	for _, s := range sentinels {
		if s.Error == "" {
			epoch = max(epoch, s.Report.ConfigEpoch)
		}
	}
	for _, s := range sentinels {
		switch {
		case s.Error != "" || s.Report.ConfigEpoch < epoch:
		case votes > 0 && s.Report.Master != by.Addr:
			return fleet.Member{}, false
		default:
			by, votes = f.server(s.Report.Master).Member, votes+1
		}
	}
	m := f.server(by.Addr)
	// Two promotions in a row erase the old replication ID. The server at self could then also be one whose
	// promotion is not announced yet, so every Sentinel must agree and none may be leading a failover.
	promotedLater := m.SecondOffset > old.SecondOffset && votes == len(sentinels) && !slices.ContainsFunc(sentinels, Sentinel.UnderWay)
	yes = votes > len(sentinels)/2 && by.Addr != self && m.Error == "" && m.Role == fleet.RoleMaster && (m.ReplID2 == old.ReplID || promotedLater)
	if !yes {
		return fleet.Member{}, false
	}
	return by, true
}
