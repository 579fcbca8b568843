package replace

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// checkDrained refuses to remove a live node while another is drained and may go down. Removing a
// dead node costs no redundancy.
func (p *Plan) checkDrained(w fleet.State, group string, refuse func(string, ...any)) {
	drained := slices.DeleteFunc(w.DrainedIn(group), func(node string) bool { return node == p.Node })
	if len(drained) > 0 && w.Reports[p.Node].Alive && w.WhyUnresponsive(p.Node) == "" {
		refuse("%s is drained and could go down during the change; run redfleet undrain %[1]s first", drained[0])
	}
}

func checkDrainedNewcomer(w fleet.State, node string, refuse func(string, ...any)) {
	if w.Drained(node) {
		refuse("%s is drained and accepts no new instances; run redfleet undrain %[1]s first", node)
	}
}
