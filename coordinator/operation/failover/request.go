package failover

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// ShortRecoveryTimeout is the recovery timeout of a switchover whose parent operation does its own waiting.
// Meanwhile, status shows a switchover rather than an outage.
const ShortRecoveryTimeout = fleet.Duration(3 * time.Second)

// For returns a switchover of a group's masters away from node, on behalf of asker. Full memory does not prevent it.
func For(state fleet.State, asker fleet.Operation, id, group, node string, force ...string) fleet.Operation {
	kind := fleet.OperationFailover
	if state.Groups[group].Cluster != nil {
		kind = fleet.OperationShardFailover
	}
	op := operation.New(id, fleet.ByOperation+asker.ID, state.Now, kind, []string{group})
	op.Parent, op.Node, op.Force = asker.ID, node, force
	if len(assess.FullMasters(state, group)) > 0 && !slices.Contains(force, assess.CheckWritable) {
		op.Force = append(slices.Clip(force), assess.CheckWritable)
	}
	return op
}

// AskedBy returns the switchovers that asker requested, oldest first.
func AskedBy(state fleet.State, asker fleet.Operation) (moves []fleet.Operation) {
	for _, op := range state.Operations {
		if op.ParentID() == asker.ID && asker.ID != "" {
			moves = append(moves, op)
		}
	}
	slices.SortFunc(moves, func(a, b fleet.Operation) int { return strings.Compare(a.ID, b.ID) })
	return moves
}

// ResultOf returns a switchover's result, which is zero if it never started.
func ResultOf(move fleet.Operation) (result Result) {
	_ = json.Unmarshal(move.Result, &result) // empty if never started
	return result
}

// Lossy reports whether a switchover may have lost writes.
func Lossy(move fleet.Operation) bool { return ResultOf(move).Lossy }

// Loss returns the message for an operation stopped by a lossy switchover.
func Loss(move fleet.Operation) string {
	return "a switchover may have lost writes (" + move.Outcome + ")"
}
