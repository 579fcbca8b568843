package operation

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Prunable returns the IDs of the oldest completed operations beyond keep. A cluster's last switchover and last repair
// stay if they failed, and do not count toward keep: they hold the counters that bound automatic retries.
func Prunable(w fleet.State, keep int) []string {
	type series struct {
		kind  fleet.OperationKind
		group string
	}
	ids, last := slices.Sorted(maps.Keys(w.Requests)), map[series]fleet.Operation{}
	for _, id := range ids {
		r := w.Requests[id]
		retried := r.Kind == fleet.OperationShardFailover || r.Kind == fleet.OperationRepair
		if retried && r.Phase == fleet.OperationDone && len(r.Groups) == 1 && w.Groups[r.Groups[0]].Cluster != nil {
			last[series{r.Kind, r.Groups[0]}] = r
		}
	}
	for _, r := range last {
		if r.Refused {
			ids = slices.DeleteFunc(ids, func(id string) bool { return id == r.ID })
		}
	}
	excess := max(len(ids)-keep, 0)
	ids = slices.DeleteFunc(ids, func(id string) bool { return w.Requests[id].Phase != fleet.OperationDone || w.Awaited(w.Requests[id]) })
	return ids[:min(excess, len(ids))]
}
