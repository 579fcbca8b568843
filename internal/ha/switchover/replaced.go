package switchover

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

// Replaced reports whether the master at self has a successor, as after a manual SENTINEL FAILOVER
// or a healed partition. Sentinel takes about 10 s to demote the old master (hazard S12), and
// writes accepted until then are lost.
//
// Most sentinels must name the successor, with no disagreement in the highest epoch. The successor
// must report being master and descend from self's replication history, or have been promoted later
// and be named by all sentinels. Only another failover can undo that.
func Replaced(self fleet.Addr, servers []Server, sentinels []Sentinel) (by fleet.Member, yes bool) {
	f := Facts{Servers: servers, Sentinels: sentinels}
	old := f.server(self)
	m, votes := f.namedMaster()
	if old.Error != "" || old.Role != fleet.RoleMaster || votes == 0 || m.Addr == self {
		return by, false
	}
	// Two promotions in a row erase the old replication ID. The server at self could then also be one whose
	// promotion is not announced yet, so every Sentinel must agree and none may be leading a failover.
	promotedLater := m.SecondOffset > old.SecondOffset && votes == len(sentinels) && !slices.ContainsFunc(sentinels, fence.FailsOver)
	if m.ReplID2 != old.ReplID && !promotedLater {
		return by, false
	}
	return m.Member(), true
}

// ReplacedWhileBlocked is like Replaced for a master that answers nothing, so that its history cannot be compared.
// Instead, no sentinel may be replacing the successor, because it could just have promoted the server at self.
func ReplacedWhileBlocked(self fleet.Addr, servers []Server, sentinels []Sentinel) (by fleet.Member, yes bool) {
	m, votes := Facts{Servers: servers, Sentinels: sentinels}.namedMaster()
	replacesSuccessor := func(s Sentinel) bool {
		promoted := s.FailoverState == "reconf_slaves" // it then names the server that it has promoted
		return fence.FailsOver(s) && s.Names == m.Addr && !promoted
	}
	if votes == 0 || m.Addr == self || m.Loading || m.Ending || slices.ContainsFunc(sentinels, replacesSuccessor) {
		return by, false
	}
	return m.Member(), true
}

// namedMaster returns the responding master that most sentinels name in the highest epoch, and their number. votes is 0
// if there is none, or if a sentinel names another server in that epoch.
func (f Facts) namedMaster() (m Server, votes int) {
	var epoch uint64
	var named fleet.Addr
	for _, s := range f.Sentinels {
		if s.Error == "" {
			epoch = max(epoch, s.Epoch)
		}
	}
	for _, s := range f.Sentinels {
		switch {
		case s.Error != "" || s.Epoch < epoch:
		case votes > 0 && s.Names != named:
			return Server{}, 0
		default:
			named, votes = s.Names, votes+1
		}
	}
	if m = f.server(named); votes < fleet.Majority(len(f.Sentinels)) || m.Error != "" || m.Role != fleet.RoleMaster {
		return Server{}, 0
	}
	return m, votes
}
