package plan

import "github.com/redfleet/redfleet/internal/fleet"

// withZone sets the zone that a server announces. While its node has no report, the server keeps its zone.
func withZone(inst *fleet.InstanceGoal, state fleet.State, g fleet.GroupSpec, rec fleet.Group, node string) {
	if !g.AnnounceZone {
		return
	}
	inst.Zone = state.ZoneOf(node)
	if _, reported := state.Reports[node]; !reported && inst.Zone == "" {
		if stands := currentServerGoal(state, rec, node, inst.ID); stands != nil {
			inst.Zone = stands.Zone
		}
	}
}
