package plan

import (
	"slices"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
)

// withMasterReturn records where the master of a group with preferred_master is, and since when. A group without a
// master keeps its record, unless its site is inactive.
func withMasterReturn(state fleet.State, g fleet.GroupSpec, rec fleet.Group, p *Plan) fleet.Group {
	var next fleet.MasterReturn
	if g.PreferredMaster.IsSet() && !state.Site(g.Name).Dormant() {
		a := assess.Group(state, g.Name)
		if a.Master == nil {
			return rec
		}
		next = rec.Return.Observe(g.PreferredMaster, a.Master.Node, a.Preference.Away, state.Now)
	}
	if next != rec.Return {
		rec.Return = next
		p.Update = append(slices.DeleteFunc(p.Update, func(u fleet.Group) bool { return u.ID == rec.ID }), rec)
	}
	return rec
}
