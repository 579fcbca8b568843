package fleet

import (
	"maps"
	"slices"
	"time"
)

// Drain marks a node that may go down at any time until it is undrained. It is part of the goal, so
// the node also stores it.
type Drain struct {
	By string    `json:"by"`
	At time.Time `json:"at"`
}

// Drained reports whether node is drained.
func (w State) Drained(node string) bool { return w.Goals[node].Drained != nil }

// DrainedIn returns the sorted drained nodes that are assigned to run an instance of the group.
// While there are any, no other instance of the group may be stopped.
func (w State) DrainedIn(group string) (nodes []string) {
	for node, goal := range w.Goals {
		if goal.Drained != nil && slices.ContainsFunc(goal.Instances, func(g InstanceGoal) bool { return g.Group == group && g.Assigned == Running }) {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// KnownNodes returns the sorted nodes that have a report or a goal.
func (w State) KnownNodes() []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(w.Reports)), maps.Keys(w.Goals))
	slices.Sort(names)
	return slices.Compact(names)
}
