package data

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// reportedCutover reconstructs the cutover that a group's servers have stored. A group's record that version 0.5.0
// has rewritten lacks it.
func reportedCutover(state fleet.State, group string) (c fleet.Cutover) {
	id := state.Groups[group].ID
	for _, r := range state.Reports {
		for _, in := range r.Report.Instances {
			if in.GroupID == id && in.Closure != "" {
				c = fleet.Cutover{ID: in.Closure, Phase: fleet.CutoverClosed, From: group, FromID: id, To: "its successor"}
			}
		}
	}
	for _, p := range state.Proxies {
		for _, g := range p.Report.Groups {
			if slices.Contains(g.Inherited, id) {
				c.To, c.MoveProxies = g.Group, true
			}
		}
	}
	return c
}
