package specdiff

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// onPolicies records a change of the keys that the coordinator reads from the spec, and returns next
// without it. It refuses what every file from before an automatic replacement would do: swap a former spare for the
// replaced node, or add a node whose servers were rebuilt on the others.
func (p *Plan) onPolicies(state fleet.State, old, next fleet.GroupSpec) fleet.GroupSpec {
	added, removed := without(next.AllNodes(), old.AllNodes()), without(old.AllNodes(), next.AllNodes())
	rec := state.Groups[old.Name]
	dead, spare := slices.IndexFunc(added, rec.WasReplaced), slices.IndexFunc(removed, rec.TookOver)
	rebuilt := slices.IndexFunc(added, func(node string) bool { return slices.Contains(rec.Takeovers, fleet.Takeover{Node: node}) })
	switch {
	case dead >= 0 && spare >= 0:
		p.refuse(next.Name, fmt.Sprintf("this spec would undo an automatic replacement: it lists %s instead of the former spare %s; "+
			"update the file (redfleet spec show prints the current spec), or move the instances with: "+
			"redfleet node remove %[2]s --replace-with %[1]s", added[dead], removed[spare]))
		next = next.WithShapeOf(old) // one reason is enough
	case rebuilt >= 0:
		p.refuse(next.Name, fmt.Sprintf("this spec would undo an automatic replacement: it lists %s, whose servers were rebuilt on the "+
			"other nodes; update the file (redfleet spec show prints the current spec), or add the node again with: "+
			"redfleet cluster scale %s --nodes %s,%[1]s", added[rebuilt], old.Name, strings.Join(old.Nodes, ",")))
		next = next.WithSizeOf(old)
	}
	for _, l := range diffKeys(old, next, fleet.PolicyKeys) {
		l.Group, l.Effect, l.Reason = next.Name, Live, "the coordinator applies it immediately"
		p.policies, p.Restated = append(p.policies, l), true
	}
	return next.WithPoliciesOf(old)
}
