package rollout

import (
	"slices"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// yieldsToMembership lets a change of members go first if it has begun, or if a node of the group is lost. A rollout needs a healthy
// group, which it would not get while the change that repairs the group waits for it.
func yieldsToMembership(w fleet.State, r, other fleet.Operation) bool {
	if !slices.Contains([]fleet.OperationKind{fleet.OperationReplace, fleet.OperationReshape, fleet.OperationScale}, other.Kind) {
		return false
	}
	if operation.Begun(other) {
		return true
	}
	for node, goal := range w.Goals {
		shared := func(i fleet.InstanceGoal) bool {
			return i.Assigned == fleet.Running && slices.Contains(r.Groups, i.Group) && slices.Contains(other.Groups, i.Group)
		}
		if (!w.Reports[node].Alive || w.WhyUnresponsive(node) != "") && slices.ContainsFunc(goal.Instances, shared) {
			return true
		}
	}
	return false
}
