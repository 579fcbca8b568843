package fleetstatus

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// PartialData is the Result of a restore or import that ended after it may have changed the group.
const PartialData = `{"partial":true}`

// interruptedCopy returns the restore or import that left a group with partial data, unless another is running or has
// completed since, or the group was removed.
func interruptedCopy(w fleet.State, group string) (last fleet.Operation, found bool) {
	for _, id := range slices.Sorted(maps.Keys(w.Requests)) {
		switch r := w.Requests[id]; {
		case r.Into == group && string(r.Result) == PartialData:
			last, found = r, true
		case r.Refused:
		case r.Into == group, r.Kind == fleet.OperationRemove && slices.Contains(r.Groups, group):
			found = false
		}
	}
	return last, found
}
