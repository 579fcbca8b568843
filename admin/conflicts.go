package admin

import (
	"fmt"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/operation/replace"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Reshaping refuses a node's removal while an apply changes the members of one of its groups: the removal would
// overwrite that spec.
func Reshaping(now fleet.World, p replace.Plan) error {
	for _, c := range p.Groups {
		asked, _ := now.Spec.Spec.Group(c.Before.Name)
		m := now.Groups[asked.Name].Members
		if open := replace.Reshapes(now, asked.Name); len(open) > 0 && (!asked.SameMembers(c.Before) || m != nil && m.Joining != nil) {
			return fmt.Errorf("operation %s is changing the members of group %s; nothing was changed; wait for it, or supersede it by "+
				"applying a spec without %s",
				open[0].ID, asked.Name, p.Node)
		}
	}
	return nil
}

// Queued refuses a node's removal while an operation is queued whose change exists only in the
// spec.
func Queued(now fleet.World) error {
	for _, r := range operation.Open(now) {
		if kind, _ := kinds.All().Of(r.Kind); r.Rotates() && kind.KeepsSpec {
			continue // it runs alongside a removal, and would itself wait for a dead node
		}
		if r.Phase == fleet.RequestMade && r.Kind != fleet.RequestAdopt && len(r.Cluster.Moves) == 0 && r.Kind != fleet.RequestScale && r.Kind != fleet.RequestTLS { // these change no existing group, or yield
			return fmt.Errorf("operation %s (%s) has not started; nothing was changed; see: redfleet operations", r.ID, kinds.All().InWords(r))
		}
	}
	return nil
}

// MovingSlots returns an error if an operation is already moving the cluster's slots.
func MovingSlots(now fleet.World, group string) (err error) {
	for _, r := range operation.Open(now) {
		if (r.Kind == fleet.RequestScale || r.Kind == fleet.RequestReshard && !r.Halted) && r.Groups[0] == group {
			err = fmt.Errorf("operation %s is moving the slots of %s; wait for it to complete: redfleet operations --watch", r.ID, group)
		}
	}
	return err
}
