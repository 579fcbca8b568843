package operation

import (
	"fmt"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// WaitUnlessFailing is Wait for an operation that depends on the agents. It halts if an agent reports that an action on
// an instance of the operation's groups keeps failing, and needed says that the operation depends on that action.
func WaitUnlessFailing(w fleet.State, r fleet.Operation, why string, needed func(node string, f fleet.Failure) bool) (Step, bool) {
	for _, node := range slices.Sorted(maps.Keys(w.Reports)) {
		report := w.Reports[node]
		for _, i := range report.Report.Instances {
			if report.Alive && Begun(r) && i.Failure != (fleet.Failure{}) && slices.Contains(r.Groups, i.Group) && needed(node, i.Failure) {
				return Halt(r, fmt.Sprintf("the action %s keeps failing for %s on %s: %s. Fix that, then run redfleet operations resume %s",
					i.Failure.Action, i.ID, node, i.Failure.Error, r.ID))
			}
		}
	}
	return Wait(r, why)
}
