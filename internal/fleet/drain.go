package fleet

import (
	"maps"
	"slices"
	"time"
)

// Drain marks a node that may go down at any time, until an operator takes that back. It stands in
// the node's goal, so that the node keeps it too.
type Drain struct {
	By string    `json:"by"`
	At time.Time `json:"at"`
}

// Drained tells whether a node is.
func (w World) Drained(node string) bool { return w.Goals[node].Drained != nil }

// DrainedIn are the drained nodes that are to run something of a group, by name. While there is one,
// nothing else of the group may be taken down.
func (w World) DrainedIn(group string) (nodes []string) {
	for node, goal := range w.Goals {
		if goal.Drained != nil && slices.ContainsFunc(goal.Instances, func(g InstanceGoal) bool { return g.Group == group && g.Assigned == Running }) {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// KnownNodes are those that have reported or have a goal, by name.
func (w World) KnownNodes() []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(w.Reports)), maps.Keys(w.Goals))
	slices.Sort(names)
	return slices.Compact(names)
}
