package specdiff

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// onReplaceAfter records a change of the recovery policy, which the coordinator reads from the spec, and returns next
// without it. It refuses to swap a former spare for a replaced node, as every file from before an automatic replacement would.
func (p *Plan) onReplaceAfter(state fleet.State, old, next fleet.GroupSpec) fleet.GroupSpec {
	added, removed := without(next.AllNodes(), old.AllNodes()), without(old.AllNodes(), next.AllNodes())
	rec := state.Groups[old.Name]
	dead, spare := slices.IndexFunc(added, rec.WasReplaced), slices.IndexFunc(removed, rec.TookOver)
	if dead >= 0 && spare >= 0 {
		p.refuse(next.Name, fmt.Sprintf("this spec would undo an automatic replacement: it lists %s instead of the former spare %s; "+
			"update the file (redfleet spec show prints the current spec), or move the instances with: "+
			"redfleet node remove %[2]s --replace-with %[1]s", added[dead], removed[spare]))
		next = next.WithShapeOf(old) // one reason is enough
	}
	for _, l := range Diff(fleet.GroupSpec{}.WithRecoveryPolicyOf(old), fleet.GroupSpec{}.WithRecoveryPolicyOf(next)) {
		l.Group, l.Effect, l.Reason = next.Name, Live, "the coordinator applies it immediately"
		p.policies, p.Restated = append(p.policies, l), true
	}
	return next.WithRecoveryPolicyOf(old)
}
