package fleet

import (
	"maps"
	"slices"
	"time"
)

// Purge has an agent delete what a group that was removed left in its data_dir. An operator said so by name
// (promise data-wins).
type Purge struct {
	Group   string `json:"group"`
	Request string `json:"request"`
	// Until is when it ends, so that a goal that lay on a disk or in a snapshot deletes nothing that came later.
	Until time.Time `json:"until"`
}

// PurgeWithin is how long the agents have for it.
const PurgeWithin = 2 * time.Minute

// Has tells whether the spec, a record or a goal has a group.
func (w World) Has(group string) bool {
	if _, recorded := w.Groups[group]; recorded {
		return true
	}
	if w.Spec != nil {
		if _, named := w.Spec.Spec.Group(group); named {
			return true
		}
	}
	for _, goal := range w.Goals {
		if slices.ContainsFunc(goal.Instances, func(g InstanceGoal) bool { return g.Group == group && !g.Removed }) {
			return true
		}
	}
	return false
}

// Left are the nodes that last told of data of a group in a folder which belongs to none, by name.
func (w World) Left(group string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(w.Reports)), func(node string) bool {
		return !slices.ContainsFunc(w.Reports[node].Report.Instances, func(i InstanceReport) bool {
			return i.Group == group && i.GroupID == "" && i.Dataset != nil && i.Dataset.Present
		})
	})
}
