package switchover

import "github.com/redfleet/redfleet/internal/fleet"

// AnnounceToLeader returns the announcement for the leading sentinel after the old master's demotion. That
// sentinel would otherwise send clients to the old master for up to another second. The
// announcement is the next hello of the peer from. It ends the sentinel's failover, so AnnounceToLeader
// returns a zero Announcement while that failover has work left.
func AnnounceToLeader(a Asked, master fleet.Addr, servers []Server, sentinels []Sentinel) (from fleet.Member, announcement Announcement) {
	f := Facts{Servers: servers, Sentinels: sentinels}
	lead, m := f.sentinel(a.Of.Addr), f.server(master)
	if lead.Names != a.Old || repointReplicas(a, lead, m, servers).Do != "" {
		return from, announcement
	}
	for _, s := range sentinels {
		if knows(lead, s) && s.Names == master {
			return s.Member(), Announcement{Do: Announce, Master: m.Member(), Epoch: s.Epoch, ID: s.MyID, To: []fleet.Member{a.Of}}
		}
	}
	return from, announcement
}
