package plan

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// Leaving maps each group being removed or recreated to its request. These groups get no election.
// Queued requests count too, since a group elected from the old spec would be stopped immediately.
func Leaving(state fleet.State) map[string]fleet.Operation {
	out := map[string]fleet.Operation{}
	for _, id := range slices.Sorted(maps.Keys(state.Operations)) {
		op := state.Operations[id]
		if op.Phase == fleet.OperationDone || op.Kind != fleet.OperationRemove && op.Kind != fleet.OperationRemake {
			continue
		}
		for _, group := range op.Groups {
			if was, known := out[group]; !known || was.Phase == fleet.OperationPending { // prefer a request that has begun
				out[group] = op
			}
		}
	}
	return out
}

// takeDown stops a group's instances, the master last so that it has the final writes. Once all
// goals are updated, a removal lists the nodes as retired in the record, so that an older
// coordinator also keeps them stopped. That would not work for a recreated group, which is still in
// the spec.
func (p *Plan) takeDown(goals map[string]*fleet.Goal, state fleet.State, name string, op fleet.Operation) {
	rec, recorded := state.Groups[name]
	var stopped []string
	all := true
	for _, node := range nodes(state.Goals) {
		for _, inst := range state.Goals[node].Instances {
			switch {
			case inst.Group != name:
				continue
			case recorded && inst.Removed && inst.GroupID != rec.ID: // left from an earlier group of this name
				addRemoved(goals, state, node, inst)
				continue
			case !inst.Removed && isMaster(state, node, inst) && !othersDown(state, inst):
				all = false
			default:
				inst.Assigned, inst.Removed, inst.Seed, inst.Forget = fleet.Held, true, nil, ""
				stopped = append(stopped, node)
			}
			add(goals, node, inst)
		}
	}
	alreadyRetired := rec.Members != nil && rec.Members.Request == op.ID
	if !recorded || !all || len(stopped) == 0 || op.Kind != fleet.OperationRemove || alreadyRetired {
		return
	}
	m := fleet.Membership{Request: op.ID, Change: 1, Retired: slices.Compact(stopped)}
	if rec.Members != nil {
		m.Change += rec.Members.Change
	}
	rec.Members = &m
	p.Update = append(p.Update, rec)
}

// isMaster reports whether a live agent sees the server running as master.
func isMaster(state fleet.State, node string, inst fleet.InstanceGoal) bool {
	r := state.Reports[node]
	rep := r.Report.Instance(inst.ID)
	return r.Alive && rep != nil && rep.State == fleet.Running && rep.Redis != nil && rep.Redis.Role == fleet.RoleMaster
}

// othersDown reports whether all of a removed group's instances except its masters are down.
func othersDown(state fleet.State, master fleet.InstanceGoal) bool {
	for _, node := range nodes(state.Goals) {
		for _, inst := range state.Goals[node].Instances {
			if inst.GroupID == master.GroupID && inst.Group == master.Group && !isMaster(state, node, inst) && !(inst.Removed && Down(state, node, inst)) {
				return false
			}
		}
	}
	return true
}

// Down reports whether the agent has received its goal and stopped the instance. It is also true
// for an offline agent, which gets the goal when it returns.
func Down(state fleet.State, node string, inst fleet.InstanceGoal) bool {
	seen := health.Observe(state, node, inst.ID)
	hasGoal := state.Reports[node].Report.Epoch >= state.Goals[node].Epoch
	stopped := seen.Reported() == nil || seen.Last.Retired || seen.Last.State == fleet.Absent
	return !seen.Online() || hasGoal && stopped
}

// keepRemoved keeps the remaining instances of a removed group in the goals.
func keepRemoved(goals map[string]*fleet.Goal, state fleet.State, group string) {
	for _, node := range nodes(state.Goals) {
		for _, inst := range state.Goals[node].Instances {
			if inst.Group == group && inst.Removed {
				addRemoved(goals, state, node, inst)
			}
		}
	}
}

// addRemoved keeps a removed instance in its node's goal until the agent has stopped it and
// released its directory. An offline node comes back running the instance.
func addRemoved(goals map[string]*fleet.Goal, state fleet.State, node string, inst fleet.InstanceGoal) {
	seen := health.Observe(state, node, inst.ID)
	free := seen.Online() && Down(state, node, inst) && seen.Last.GroupID == ""
	taken := goals[node] != nil && slices.ContainsFunc(goals[node].Instances, func(i fleet.InstanceGoal) bool { return i.ID == inst.ID })
	if !free && !taken {
		add(goals, node, inst)
	}
}
