package plan

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// othersWithin is how long a group without a master waits for machines that are not heard of, when one
// has come back at a new address. The names of machines that went off together are free again up to a
// minute apart, and the last one may be the master's.
const othersWithin = 90 * time.Second

// arrivals keeps an instance at a new address from starting while somebody could take it for
// whoever had that address before, or look for it at its old one.
func arrivals(goals map[string]*fleet.Goal, w fleet.World) {
	for node, goal := range goals {
		for i := range goal.Instances {
			inst := &goal.Instances[i]
			stands := standingInstance(w, node, *inst)
			if stands == nil || inst.Seed != nil || inst.Assigned != fleet.Running {
				continue
			}
			if inst.Arrived = stands.Arrived; stands.Addr != inst.Addr {
				inst.Arrived = w.Now
			}
			if !inst.Arrived.IsZero() && expected(w, *inst) && !anothers(w, node, inst.Addr) {
				inst.Arrived = time.Time{}
			}
		}
	}
}

// standingInstance is an instance in the goal that stands for a node; nil where that has none.
func standingInstance(w fleet.World, node string, inst fleet.InstanceGoal) *fleet.InstanceGoal {
	all := w.Goals[node].Instances
	for i := range all {
		if all[i].ID == inst.ID && all[i].GroupID == inst.GroupID {
			return &all[i]
		}
	}
	return nil
}

// expected: each member that is heard goes by the addresses of this goal, and the sentinels of the others
// are too few to make a master.
func expected(w fleet.World, inst fleet.InstanceGoal) bool {
	heard := func(m fleet.Member) bool { return w.Reports[m.Node].Alive && w.Silence(m.Node) == "" }
	all, master := slices.Concat(inst.Servers, inst.Sentinels), false
	if inst.Cluster != nil { // a replica of any shard could take it for its master
		all = nil
		for _, node := range inst.Cluster.Seated() {
			all = append(all, fleet.Member{Node: node})
		}
	}
	for _, m := range all {
		if !heard(m) {
			continue
		}
		if !renumbered(w, m.Node, inst) {
			return false
		}
		master = master || slices.ContainsFunc(w.Reports[m.Node].Report.Instances, func(i fleet.InstanceReport) bool {
			return i.GroupID == inst.GroupID && i.Redis != nil && i.Redis.Role == fleet.RoleMaster
		})
	}
	if len(slices.DeleteFunc(slices.Clone(inst.Sentinels), heard)) >= fleet.Majority(len(inst.Sentinels)) {
		return false
	}
	return master || len(slices.DeleteFunc(all, heard)) == 0 || w.Now.Sub(inst.Arrived) > othersWithin
}

// renumbered: a node has a goal with these addresses, and its instances of the group go by it.
func renumbered(w fleet.World, node string, inst fleet.InstanceGoal) bool {
	goal, r := w.Goals[node], w.Reports[node].Report
	return r.Epoch >= goal.Epoch &&
		!slices.ContainsFunc(goal.Instances, func(i fleet.InstanceGoal) bool { return i.GroupID == inst.GroupID && len(inst.Moved(&i)) > 0 }) &&
		!slices.ContainsFunc(r.Instances, func(i fleet.InstanceReport) bool { return i.GroupID == inst.GroupID && i.Renumbers })
}

// anothers: a goal that stands has another node's instance at this address. It can be of another group
// with the same password, whose replicas would take this one for their master.
func anothers(w fleet.World, node string, addr fleet.Addr) bool {
	for other, goal := range w.Goals {
		if other != node && slices.ContainsFunc(goal.Instances, func(i fleet.InstanceGoal) bool { return i.Addr == addr && i.Assigned == fleet.Running }) {
			return true
		}
	}
	return false
}
