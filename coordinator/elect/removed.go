package elect

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Reports are the reports by which a group is elected: without what a node that is away,
// or is not in it, has of a group of that name which was removed. Such a machine is told
// when it is back; a member that lives stops it and gives the folder free first. A member that is
// drained has that as its problem, so that the group waits for it.
func Reports(w fleet.World, g fleet.GroupSpec) map[string]fleet.ReportRecord {
	out := maps.Clone(w.Reports)
	for node, goal := range w.Goals {
		r, found := out[node]
		if found && goal.Drained != nil && slices.Contains(Nodes(g), node) {
			r.Report.Problem = "it is drained; redfleet undrain " + node
			out[node] = r
		}
		if !found || r.Alive && slices.Contains(Nodes(g), node) {
			continue
		}
		r.Report.Instances = slices.DeleteFunc(slices.Clone(r.Report.Instances), func(i fleet.InstanceReport) bool {
			return i.Group == g.Name && slices.ContainsFunc(goal.Instances, func(gone fleet.InstanceGoal) bool { return gone.ID == i.ID && gone.Removed })
		})
		out[node] = r
	}
	return out
}
