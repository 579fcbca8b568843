package plan

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// offlineMemberTimeout is how long a group without a master waits for offline nodes after one returns at a
// new address. The names of nodes that failed together are released up to a minute apart, and the
// master's may be last.
const offlineMemberTimeout = 90 * time.Second

// holdAtNewAddress blocks an instance from starting at a new address while peers could mistake it for the
// previous owner, or still use its old address.
func holdAtNewAddress(goals map[string]*fleet.Goal, state fleet.State) {
	for node, goal := range goals {
		for i := range goal.Instances {
			inst := &goal.Instances[i]
			stands := currentInstance(state, node, *inst)
			if stands == nil || inst.Seed != nil || inst.Assigned != fleet.Running {
				continue
			}
			inst.Arrived = stands.Arrived
			if stands.Addr != inst.Addr {
				inst.Arrived = state.Now
			}
			if !inst.Arrived.IsZero() && expected(state, *inst) && !addressInUse(state, node, inst.Addr) {
				inst.Arrived = time.Time{}
			}
		}
	}
}

// currentInstance returns inst as it is in the node's current goal, or nil.
func currentInstance(state fleet.State, node string, inst fleet.InstanceGoal) *fleet.InstanceGoal {
	all := state.Goals[node].Instances
	for i := range all {
		if all[i].ID == inst.ID && all[i].GroupID == inst.GroupID {
			return &all[i]
		}
	}
	return nil
}

// expected reports whether all reporting members use the addresses in inst, and the other members'
// sentinels are too few to elect a master.
func expected(state fleet.State, inst fleet.InstanceGoal) bool {
	isOnline := func(m fleet.Member) bool { return health.IsOnline(state, m.Node) }
	all, master := slices.Concat(inst.Servers, inst.Sentinels), false
	if inst.Cluster != nil { // a replica of any shard could mistake inst for its master
		all = nil
		for _, node := range inst.Cluster.OccupiedNodes() {
			all = append(all, fleet.Member{Node: node})
		}
	}
	for _, m := range all {
		if !isOnline(m) {
			continue
		}
		if !renumbered(state, m.Node, inst) {
			return false
		}
		master = master || slices.ContainsFunc(state.Reports[m.Node].Report.Instances, func(i fleet.InstanceReport) bool {
			return i.GroupID == inst.GroupID && i.Redis != nil && i.Redis.Role == fleet.RoleMaster
		})
	}
	if len(slices.DeleteFunc(slices.Clone(inst.Sentinels), isOnline)) >= fleet.Majority(len(inst.Sentinels)) {
		return false
	}
	return master || len(slices.DeleteFunc(all, isOnline)) == 0 || state.Now.Sub(inst.Arrived) > offlineMemberTimeout
}

// renumbered reports whether a node has received and applied the addresses in inst.
func renumbered(state fleet.State, node string, inst fleet.InstanceGoal) bool {
	goal, r := state.Goals[node], state.Reports[node].Report
	return r.Epoch >= goal.Epoch &&
		!slices.ContainsFunc(goal.Instances, func(i fleet.InstanceGoal) bool {
			return i.GroupID == inst.GroupID && len(inst.NodesWithNewAddress(&i)) > 0
		}) &&
		!slices.ContainsFunc(r.Instances, func(i fleet.InstanceReport) bool { return i.GroupID == inst.GroupID && i.Renumbers })
}

// addressInUse reports whether another node's current goal has an instance at addr. That includes other
// groups, whose replicas would follow the wrong master if the passwords match.
func addressInUse(state fleet.State, node string, addr fleet.Addr) bool {
	for other, goal := range state.Goals {
		if other != node && slices.ContainsFunc(goal.Instances, func(i fleet.InstanceGoal) bool { return i.Addr == addr && i.Assigned == fleet.Running }) {
			return true
		}
	}
	return false
}
