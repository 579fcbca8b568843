package fence

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// LostData holds an instance that is empty while others may hold its data
// (promise no-empty-master, hazard D1). A replica that came back with the probe of when
// the group formed, and nothing else, holds none of it: its own agent says that it has no
// data, so that nobody would promote it either.
func LostData(c Case) (Decision, bool) {
	if c.Self.HasData {
		return Decision{}, false
	}
	for _, s := range c.Servers {
		switch {
		case s.Answered && s.Keys > 0 && !s.OnlyProbe:
			return Hold("no-empty-master", fmt.Sprintf(
				"its data is gone while %s still holds %d keys: waiting until another is master", s.Addr, s.Keys)), true
		case s.Answered && s.Loading:
			return Hold("no-empty-master", fmt.Sprintf(
				"its data is gone while %s is loading what it holds: waiting until that is known", s.Addr)), true
		}
	}
	// Without an append-only file the folder never held what the memory did, and
	// the last look at it may be older than the first write.
	if c.Self.HadData || c.Self.Volatile && c.Self.Ran {
		for _, s := range c.Servers {
			if !s.Answered {
				return Hold("no-empty-master", fmt.Sprintf(
					"its data is gone and %s, which may still hold it, does not answer: bring it back", s.Addr)), true
			}
		}
	}
	return Decision{}, false
}

// Unmounted holds the group's only server where its folder is gone with its data: its disk may only
// not be there yet, and what clients write to an empty server would be hidden by it.
func Unmounted(c Case) (Decision, bool) {
	if len(c.Servers) > 0 || !c.Self.NoRole || !c.Self.HadData || c.Self.HasData {
		return Decision{}, false
	}
	return Hold("no-data", "it is the group's only server, and its folder is gone with its data: mount its disk, or put a backup "+
		"there as dump.rdb; to have it start empty, remove the group and apply it again"), true
}

// Succeeded: another server was promoted while this one was down, and takes writes. The
// sentinel that led that failover has not told the others; where it ended or stalls
// (hazard S16), they name this node until it is back or lead a failover of their own,
// which finds the same server. A master of another history is none of that (S14): it is
// for the sentinels to make it a replica of this one.
func Succeeded(c Case) (fleet.Addr, bool) {
	for _, s := range c.Servers {
		if s.Answered && s.Role == fleet.RoleMaster && c.Self.ReplID != "" && s.ReplID2 == c.Self.ReplID {
			return s.Addr, true
		}
	}
	return fleet.Addr{}, false
}

// Outrun finds a server that answers and is further, in the history of this one, than the
// snapshot with which this one would come back. Only without an append-only file is that all that
// it has.
func Outrun(c Case) (by fleet.Addr, yes bool) {
	if !c.Self.Volatile || !c.Self.HasData {
		return by, false
	}
	// Its agent may have stood still and not seen which history it came to be in: then the one of
	// its snapshot tells. That one can have none, as a backup from elsewhere.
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

// MayHaveMore: this server crashed as the master while it wrote its append-only file after a full sync, and
// a replica has data from its own disk, as the master before has. That tells no history, so nobody knows
// which is newer, and a start would wipe it (promise data-wins). After a loss of power the group goes on
// without an operator, as docs/operations/guarantees.md says.
func MayHaveMore(c Case) (fleet.Addr, bool) {
	if !c.Self.Behind || c.Self.Rebooted || c.Seed != nil {
		return fleet.Addr{}, false
	}
	for _, s := range c.Servers {
		older := s.ReplID == c.Self.Lineage // else Outrun had found it
		if s.Answered && s.Role == fleet.RoleReplica && s.LinkDownFor < 0 && (s.Keys > 0 || s.Loading) && !older {
			return s.Addr, true
		}
	}
	return fleet.Addr{}, false
}
