package fence

import (
	"fmt"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// LostData holds an empty instance while other servers may have its data (promise no-empty-master,
// hazard D1). A replica with only the bootstrap probe key does not count: its agent reports it as
// empty, so it would not be promoted either.
func LostData(c Case) (Decision, bool) {
	if c.Self.HasData {
		return Decision{}, false
	}
	for _, s := range c.Servers {
		switch {
		case s.Answered && s.Keys > 0 && !s.OnlyProbe:
			return Hold("no-empty-master", fmt.Sprintf(
				"its data is missing, and %s still has %s: waiting for another server to become master",
				s.Addr, text.Count(int(s.Keys), "key"))), true
		case s.Answered && s.Loading:
			return Hold("no-empty-master", fmt.Sprintf(
				"its data is missing, and %s may still have it: waiting for that server to finish loading", s.Addr)), true
		}
	}
	// Without an AOF the files never reflected memory, and the last observation may predate the
	// first write.
	if c.StartEmpty == nil && !c.WithoutAbsent && (c.Self.HadData || c.Self.Volatile && c.Self.Ran) {
		for _, s := range c.Servers {
			if !s.Answered {
				return Hold("no-empty-master", fmt.Sprintf(
					"its data is missing, and %s, which may still have it, is not responding: bring that server back", s.Addr)), true
			}
		}
	}
	return Decision{}, false
}

// Unmounted holds the group's only server if its data directory is missing. The disk may not be
// mounted yet, and mounting it would hide any new writes.
func Unmounted(c Case) (Decision, bool) {
	if len(c.Servers) > 0 || !c.Self.NoRole || !c.Self.HadData || c.Self.HasData || c.StartEmpty != nil {
		return Decision{}, false
	}
	return Hold(RuleNoData, "it is the group's only server, and its data directory is missing: mount its disk, or put a backup there as "+
		"dump.rdb; to start empty, without any of its keys, see redfleet status"), true
}

// Succeeded returns a server that was promoted while this instance was down. If the failover leader
// died or stalled (hazard S16) before announcing the result, the other sentinels report this node
// until it returns or they fail over to the same server. A master with an unrelated history does
// not count (S14); the sentinels will demote it.
func Succeeded(c Case) (fleet.Addr, bool) {
	for _, s := range c.Servers {
		if s.Answered && s.Role == fleet.RoleMaster && c.Self.ReplID != "" && s.ReplID2 == c.Self.ReplID {
			return s.Addr, true
		}
	}
	return fleet.Addr{}, false
}
