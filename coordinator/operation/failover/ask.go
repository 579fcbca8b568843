package failover

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Briefly is how long a failover waits for its group where the operation that asked goes on waiting by itself. Until
// then the group is told as one whose master moves, and not as down.
const Briefly = fleet.Duration(3 * time.Second)

// For asks, on behalf of an operation, that a group's masters move away from a node.
func For(w fleet.World, asker fleet.Request, id, group, node string, force ...string) fleet.Request {
	kind := fleet.RequestFailover
	if w.Groups[group].Cluster != nil {
		kind = fleet.RequestShardFailover
	}
	r := operation.New(id, by(asker), w.Now, kind, []string{group})
	r.Node, r.Force = node, force
	return r
}

func by(asker fleet.Request) string { return "operation " + asker.ID }

// AskedBy are the failovers that an operation has asked for, oldest first.
func AskedBy(w fleet.World, asker fleet.Request) (moves []fleet.Request) {
	for _, r := range w.Requests {
		if r.By == by(asker) {
			moves = append(moves, r)
		}
	}
	slices.SortFunc(moves, func(a, b fleet.Request) int { return strings.Compare(a.ID, b.ID) })
	return moves
}

// ResultOf is empty where nobody had begun.
func ResultOf(move fleet.Request) (result Result) {
	_ = json.Unmarshal(move.Result, &result) // there is none then
	return result
}

// Lossy tells whether a failover may have lost writes.
func Lossy(move fleet.Request) bool { return ResultOf(move).Lossy }

// Loss says so, for the operation that stops because of it.
func Loss(move fleet.Request) string { return "a failover may have lost writes (" + move.Outcome + ")" }
