package plan

import "github.com/redfleet/redfleet/internal/fleet"

// synchronousGeneration returns InstanceGoal.Synchronous for all instances of a group. The level applies once the group has
// formed, for as long as every server's goal has its directives. It ends as soon as a change lowers it, because a rollout
// reaches no server while the group has no master.
func synchronousGeneration(state fleet.State, g fleet.GroupSpec, rec fleet.Group, base fleet.InstanceGoal) int {
	if base.Monitor == nil || base.Seed != nil || !g.IsSynchronous() {
		return 0
	}
	current, applying := 0, false
	for _, m := range base.Servers {
		next := fleet.InstanceGoal{ID: fleet.NewInstanceID(fleet.KindRedis, g.Name, m.Addr.Port)}
		if withSettings(&next, state, g, rec, m.Node); !next.Config.Synchronous() {
			return 0
		}
		if server := Server(state, rec, m.Node); server != nil {
			current = max(current, server.Synchronous)
		}
		applying = applying || masterIsApplying(state, m.Node, &next)
	}
	if current > 0 || applying { // proxies would hold replies that the master cannot confirm yet
		return current
	}
	return NextSettings(state, rec)
}

// masterIsApplying reports whether a server is a running master that is not synchronous, and has yet to apply the settings of
// its goal. It usually gets them last. A replica that still lacks them only leaves the set.
func masterIsApplying(state fleet.State, node string, goal *fleet.InstanceGoal) bool {
	r := state.Reports[node]
	server := r.Report.Instance(goal.ID)
	return server != nil && server.Redis != nil && server.Redis.Role == fleet.RoleMaster && server.Redis.InSync == nil &&
		!Took(state, node, goal.ID, goal.Settings)
}
