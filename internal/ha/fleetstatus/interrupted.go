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
func InterruptedCopy(w fleet.State, group string) (last fleet.Operation, found bool) {
	for _, id := range slices.Sorted(maps.Keys(w.Requests)) {
		switch r := w.Requests[id]; {
		case r.Into == group && string(r.Result) == PartialData:
			last, found = r, true
		case r.Phase != fleet.OperationDone, r.Refused && string(r.Result) != DismissedPartialData:
		case r.Into == group, r.Kind == fleet.OperationRemove && slices.Contains(r.Groups, group):
			found = false
		}
	}
	return last, found
}
