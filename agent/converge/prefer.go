package converge

import "github.com/redfleet/redfleet/internal/fleet"

// prefer plans setting a switchover target's priority, and restoring it afterwards. It never
// prefers an ineligible replica (hazard S19).
func prefer(g *fleet.InstanceGoal, in Instance) []Step {
	r := in.Redis
	eligible := r.Role == fleet.RoleReplica && !barsPromotion(g, in) && !in.Memory.RaisePriority
	if g.Preferred && !g.Drained && eligible {
		if r.Priority <= fleet.PreferredPriority {
			return nil
		}
		return []Step{{Kind: Prefer, Instance: g.ID, Priority: r.Priority, Reason: "it is the target of a switchover"}}
	}
	if in.Memory.PriorityBefore != 0 {
		return []Step{{Kind: Unprefer, Instance: g.ID, Priority: in.Memory.PriorityBefore, Reason: "it is no longer the target of a switchover"}}
	}
	return nil
}
