package plan

import (
	"encoding/json"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// goalReserve is the space in a goal for the fields that are set after planning, such as its ancestors.
const goalReserve = 4 << 10

// requestSpareChecks gives each idle spare the instances of the nodes that await replacement, as many as fit in its
// goal. An agent's token cannot read other nodes' goals.
func requestSpareChecks(goals map[string]*fleet.Goal, state fleet.State) {
	var checks []fleet.SpareCheck
	for _, name := range nodes(state.Groups) {
		if dead := goals[state.Groups[name].Countdown.Node]; dead != nil {
			checks = append(checks, spareCheckFor(*dead))
		}
	}
	if len(checks) == 0 {
		return
	}
	for node := range state.Reports {
		if !state.IsSpare(node) || !goalOf(goals, node).Idle() {
			continue
		}
		for _, check := range checks {
			next := *goals[node]
			next.SpareChecks = append(slices.Clone(next.SpareChecks), check)
			if encoded, _ := json.Marshal(next); len(encoded)+goalReserve <= fleet.MaxRecordBytes { // the write reports an error
				*goals[node] = next
			}
		}
	}
}

func spareCheckFor(dead fleet.Goal) fleet.SpareCheck {
	check := fleet.SpareCheck{Node: dead.Node}
	for _, i := range dead.Instances {
		if i.Assigned != fleet.Held {
			i.Adopted = nil // preflight skips adopted instances, but on the spare they are new
			check.Instances = append(check.Instances, i)
		}
	}
	return check
}

// measureSurvivors requests the measurements that decide whether the other nodes of a cluster have room for the servers
// of a node that awaits replacement.
func measureSurvivors(goals map[string]*fleet.Goal, state fleet.State) {
	var dead []string
	for _, rec := range state.Groups {
		if rec.Countdown.Node != "" {
			dead = append(dead, rec.Countdown.Node)
		}
	}
	if len(dead) == 0 || state.Spec == nil {
		return
	}
	for _, g := range state.Spec.Spec.WithDefaults().Groups {
		listed := len(g.Nodes)
		g.Nodes = slices.DeleteFunc(slices.Clone(g.Nodes), func(node string) bool { return slices.Contains(dead, node) })
		if _, unplaceable := g.Unplaceable(); !g.ReplaceOntoSurvivors || len(g.Nodes) == listed || unplaceable != "" {
			continue
		}
		for _, node := range g.Nodes {
			if goal := goals[node]; goal != nil {
				measureNode(goal.Instances, g.Name)
			}
		}
	}
}

// measureNode measures a node's servers of the group. Without any, another server reports the node's free memory. That
// is never a synchronous one, for which Measure also means that a rollout is running.
func measureNode(instances []fleet.InstanceGoal, group string) {
	runs := func(i fleet.InstanceGoal) bool {
		return i.Kind == fleet.KindRedis && i.Assigned == fleet.Running && i.Synchronous == 0
	}
	measured := false
	for n, i := range instances {
		if runs(i) && i.Group == group {
			instances[n].Measure, measured = true, true
		}
	}
	if n := slices.IndexFunc(instances, runs); n >= 0 && !measured {
		instances[n].Measure = true
	}
}
