package plan

import "github.com/redfleet/redfleet/internal/fleet"

// awaitsModules returns InstanceGoal.AwaitsModules. A server that lacks a new module becomes ineligible as soon as one
// with that module can be master, which is before it can miss a write. If no such server is left, it is eligible again.
func awaitsModules(state fleet.State, rec fleet.Group, stands fleet.InstanceGoal) int {
	if stands.Settings >= rec.Settings.Change { // its restart is due or done, which only the agent knows
		return stands.AwaitsModules
	}
	if master, replica := newModulesRunOn(state, rec, stands); master || replica {
		return rec.Settings.Change
	}
	return 0
}

// newModulesRunOn reports whether the master, and whether an eligible replica, has a new module that stands lacks.
func newModulesRunOn(state fleet.State, rec fleet.Group, stands fleet.InstanceGoal) (master, replica bool) {
	lacks := fleet.ModulesNotIn(rec.Settings.Config.Modules(), stands.Config.Modules())
	for _, m := range stands.Servers {
		goal, rep := liveServer(state, rec, m)
		if rep == nil || rep.Redis == nil || rep.Redis.Settings < goal.Settings ||
			len(fleet.ModulesNotIn(lacks, goal.Config.Modules())) == len(lacks) {
			continue
		}
		if rep.Redis.Role == fleet.RoleMaster {
			master = true
		} else if rep.Redis.ReplicaPriority != 0 {
			replica = true
		}
	}
	return master, replica
}

// liveServer returns the goal and report of a server. The report is nil if there is no goal or its agent is offline.
func liveServer(state fleet.State, rec fleet.Group, m fleet.Member) (*fleet.InstanceGoal, *fleet.InstanceReport) {
	id, r := fleet.NewInstanceID(fleet.KindRedis, rec.Name, m.Addr.Port), state.Reports[m.Node]
	goal := currentInstance(state, m.Node, fleet.InstanceGoal{ID: id, GroupID: rec.ID})
	if goal == nil || !r.Alive {
		return goal, nil
	}
	return goal, r.Report.Instance(id)
}
