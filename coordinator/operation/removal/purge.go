package removal

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Purge returns the operation that deletes a removed group's data. Package plan passes it to the
// agents.
func Purge() operation.Kind {
	return operation.Kind{
		Name: fleet.OperationPurge, Phases: []fleet.OperationPhase{fleet.OperationRunning}, Next: purge, Brief: true, KeepsSpec: true,
		Limit: fleet.PurgeTimeout, Patience: fleet.PurgeTimeout,
		Describe: func(op fleet.Operation) string {
			return "purge of group " + strings.Join(op.Groups, ", ")
		},
	}
}

// Purges returns the online and offline nodes that still have a group's data.
func Purges(state fleet.State, group string) (nodes, away []string) {
	nodes, away = []string{}, []string{}
	for _, node := range state.NodesWithLeftovers(group) {
		if state.Reports[node].Alive {
			nodes = append(nodes, node)
		} else {
			away = append(away, node)
		}
	}
	return nodes, away
}

func purge(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	group := strings.Join(op.Groups, ", ")
	if slices.ContainsFunc(op.Groups, state.Has) {
		return operation.Finish(state, op, true, "group "+group+" exists in the fleet, so no more of its data will be deleted")
	}
	if !operation.Begun(op) {
		return operation.Advance(state, op, fleet.OperationRunning, "")
	}
	nodes, away := Purges(state, group)
	if len(nodes) == 0 {
		outcome := "deleted the data of group " + group
		if len(away) > 0 {
			outcome += ", except on " + strings.Join(away, ", ") + ", where the agent is not reporting; run the purge again when it returns"
		}
		return operation.Finish(state, op, false, outcome)
	}
	if o.Late {
		return operation.Finish(state, op, true, "data is still on "+strings.Join(nodes, ", ")+"; see redfleet events")
	}
	return operation.Wait(op, "waiting for "+strings.Join(nodes, ", "))
}
