package plan

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// withEngineBugs records the engine bugs that the servers report. Their command counts do not survive a restart, but
// the differences between their copies do.
func withEngineBugs(state fleet.State, rec fleet.Group, p *Plan) fleet.Group {
	if seen := state.SeenEngineBugs(rec); !slices.Equal(seen, rec.EngineBugs) {
		rec.EngineBugs = seen
		p.Update = append(slices.DeleteFunc(p.Update, func(u fleet.Group) bool { return u.ID == rec.ID }), rec)
	}
	return rec
}
