package rollout

import (
	"slices"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// yieldsToMembership lets a change of members go first if it has begun, or if a node of the group is lost. A rollout needs a healthy
// group, which it would not get while the change that repairs the group waits for it.
func yieldsToMembership(w fleet.World, r, other fleet.Request) bool {
	if !slices.Contains([]fleet.RequestKind{fleet.RequestReplace, fleet.RequestReshape, fleet.RequestScale}, other.Kind) {
		return false
	}
	if operation.Begun(other) {
		return true
	}
	for node, goal := range w.Goals {
		shared := func(i fleet.InstanceGoal) bool {
			return i.Assigned == fleet.Running && slices.Contains(r.Groups, i.Group) && slices.Contains(other.Groups, i.Group)
		}
		if (!w.Reports[node].Alive || w.Silence(node) != "") && slices.ContainsFunc(goal.Instances, shared) {
			return true
		}
	}
	return false
}
