package specdiff

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// refuseUnknownPreferred refuses a preferred node that is probably misspelled. One that has left the group, or is
// leaving it, only causes a warning: placement and spares change the nodes without a change of the file.
func (p *Plan) refuseUnknownPreferred(state fleet.State, old, next fleet.GroupSpec) {
	known := slices.Concat(next.Nodes, old.Nodes, old.PreferredMaster.Nodes)
	if m := state.Groups[next.Name].Members; m != nil {
		known = append(known, m.Retired...)
	}
	for _, node := range next.PreferredMaster.Nodes {
		if slices.Contains(known, node) {
			continue
		}
		why := fmt.Sprintf("preferred_master names %q, which has no server of the group; its servers are on %s",
			node, strings.Join(next.Nodes, ", "))
		if near, ok := text.Nearest(node, next.Nodes); ok {
			why += fmt.Sprintf("; did you mean %q?", near)
		}
		p.refuse(next.Name, why)
	}
}
