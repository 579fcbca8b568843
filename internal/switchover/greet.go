package switchover

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Greet gives the word for the asked sentinel itself, once the old master of a planned failover has given way to
// master. It names the old one for up to a second more, and so sends its clients to a server that refuses their
// writes. The word is the next hello of its peer from, which ends its failover; so it is given only where that
// has nothing left to do. Else the word is to do nothing.
func Greet(a Asked, master fleet.Addr, servers []Server, sentinels []Sentinel) (from fleet.Member, w Word) {
	f := Facts{Servers: servers, Sentinels: sentinels}
	lead, m := f.sentinel(a.Of.Addr), f.server(master)
	if lead.Report.Master != a.Old || following(a, lead, m, servers).Do != "" {
		return from, w
	}
	for _, s := range sentinels {
		known := slices.ContainsFunc(lead.Report.Peers, func(p fleet.SeenInstance) bool { return p.ID == s.Report.MyID && p.Addr == s.Addr })
		if known && s.Report.Master == master {
			return s.Member, Word{Do: Tell, Master: m.Member, Epoch: s.Report.ConfigEpoch, ID: s.Report.MyID, To: []fleet.Member{a.Of}}
		}
	}
	return from, w
}
