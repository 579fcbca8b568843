package switchover

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// Chooses reports whether a sentinel has seen replica as promotable and as having the strictly lowest
// priority number. Ties do not count, because unpredictable offsets decide them. A rival counts even if
// it is not promotable yet, like the old master just after a switchover.
func Chooses(seen []fleet.SeenInstance, replica fleet.Addr) bool {
	i := slices.IndexFunc(seen, func(r fleet.SeenInstance) bool { return r.Addr == replica && r.Promotable })
	return i >= 0 && !slices.ContainsFunc(seen, func(r fleet.SeenInstance) bool {
		return r.Addr != replica && r.Priority != 0 && !health.Flagged(r.Flags, "s_down") && r.Priority <= seen[i].Priority
	})
}

// whyNotChosen explains why a replica other than Params.To could be promoted, or returns "". On a
// failover request, Sentinel refreshes priorities older than a second but may choose before the
// replies arrive. Both its cached priorities and the current ones must therefore favor the target.
func whyNotChosen(p Params, f Facts) string {
	if p.To == "" {
		return ""
	}
	i := slices.IndexFunc(f.Servers, func(s Server) bool { return s.Node == p.To && s.Follows(p.Master.Addr) && s.Priority != 0 })
	if i < 0 {
		return fmt.Sprintf("%s has no promotable replica", p.To)
	}
	to := f.Servers[i]
	for _, s := range f.Servers {
		if s.Node != p.To && s.Role == fleet.RoleReplica && s.Priority != 0 && s.Priority <= to.Priority {
			return fmt.Sprintf("the replica on %s is not preferred: it has replica-priority %d, and the replica on %s has %d", p.To, to.Priority, s.Node, s.Priority)
		}
	}
	if !Chooses(f.sentinel(p.Ask.Addr).Entries, to.Addr) {
		return fmt.Sprintf("the sentinel on %s does not prefer the replica on %s yet", p.Ask.Node, p.To)
	}
	return ""
}

// whyNotPreferred returns why a replica cannot be preferred to all others, or "".
func whyNotPreferred(servers []Instance, to Instance, a fleet.Assessment) string {
	best := fleet.PreferredPriority
	if to.Fixed != "" {
		best = to.Redis.ReplicaPriority
	}
	for _, i := range servers {
		switch {
		case i.Node == to.Node, !i.Promotable(a), i.Redis.ReplicaPriority > best:
		case to.Fixed != "":
			return to.Fixed
		default:
			return fmt.Sprintf("the replica on %s has replica-priority %d, so no other replica can be preferred; "+
				"if that was changed manually, undo the change",
				i.Node, i.Redis.ReplicaPriority)
		}
	}
	return ""
}
