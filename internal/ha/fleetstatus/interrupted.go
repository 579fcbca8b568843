package fleetstatus

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// PartialData is the Result of a restore or import that ended after it may have changed the group.
	PartialData = `{"partial":true}`
	// DismissedPartialData replaces PartialData once an operator has accepted the group's data.
	DismissedPartialData = `{"partial":true,"dismissed":true}`
)

// InterruptedCopy returns the restore or import that left a group with partial data, unless it was dismissed, another
// has completed since, or the group was removed.
func InterruptedCopy(state fleet.State, group string) (last fleet.Operation, found bool) {
	for _, id := range slices.Sorted(maps.Keys(state.Operations)) {
		switch op := state.Operations[id]; {
		case op.Into == group && string(op.Result) == PartialData:
			last, found = op, true
		case op.Phase != fleet.OperationDone, op.Refused && string(op.Result) != DismissedPartialData:
		case op.Into == group, op.Kind == fleet.OperationRemove && slices.Contains(op.Groups, group):
			found = false
		}
	}
	return last, found
}
