package fence

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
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
				"its data is missing, and %s still has %d keys: waiting for another server to become master", s.Addr, s.Keys)), true
		case s.Answered && s.Loading:
			return Hold("no-empty-master", fmt.Sprintf(
				"its data is missing, and %s may still have it: waiting for that server to finish loading", s.Addr)), true
		}
	}
	// Without an AOF the files never reflected memory, and the last observation may predate the
	// first write.
	if c.Self.HadData || c.Self.Volatile && c.Self.Ran {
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
	if len(c.Servers) > 0 || !c.Self.NoRole || !c.Self.HadData || c.Self.HasData {
		return Decision{}, false
	}
	return Hold("no-data", "it is the group's only server, and its data directory is missing: mount its disk, or put a backup there as "+
		"dump.rdb; to start empty, remove the group and apply it again"), true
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

// Outrun returns a responding server that shares this instance's history and is ahead of its
// snapshot. It applies only without an AOF, when the snapshot is all the instance has.
func Outrun(c Case) (by fleet.Addr, yes bool) {
	if !c.Self.Volatile || !c.Self.HasData {
		return by, false
	}
	// A stalled agent may have missed the last replication ID, so also use the snapshot's. A backup
	// from elsewhere may have none.
	own := []string{c.Self.ReplID, c.Self.Lineage}
	shares := func(id string) bool { return id != "" && slices.Contains(own, id) }
	for _, v := range c.Servers {
		if !v.Answered || v.Keys == 0 || !shares(v.ReplID) && !shares(v.ReplID2) {
			continue
		}
		if c.Self.Lineage != v.ReplID || v.Offset > c.Self.Offset {
			return v.Addr, true
		}
	}
	return by, false
}

// MayHaveMore returns a replica that may have newer data than a master that crashed while writing
// its AOF after a full sync. Such a replica, for example the previous master, loaded its data from
// disk and has no comparable history, and starting the master would wipe it (promise data-wins).
// The rule does not apply after a power loss, when the group must recover unattended
// (docs/operations/guarantees.md), or to a master that was just elected for its data.
func MayHaveMore(c Case) (fleet.Addr, bool) {
	elected := c.Seed != nil && !c.Seed.Fresh && c.Seed.Master == c.Self.Addr
	if !c.Self.Behind || c.Self.Rebooted || elected {
		return fleet.Addr{}, false
	}
	for _, s := range c.Servers {
		older := s.ReplID == c.Self.Lineage // Outrun would have found a newer one
		if s.Answered && s.Role == fleet.RoleReplica && s.LinkDownFor < 0 && (s.Keys > 0 || s.Loading) && !older {
			return s.Addr, true
		}
	}
	return fleet.Addr{}, false
}
