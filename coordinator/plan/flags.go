package plan

import (
	"cmp"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// setFlags sets the drain, preference and resync flags in the goals. A drain persists in the goal until an
// undrain. A server is preferred only during the switchover to it.
func setFlags(goals map[string]*fleet.Goal, state fleet.State) {
	for node, goal := range goals {
		goal.Drained = state.Goals[node].Drained
	}
	preferred, resyncs := map[string][]string{}, map[fleet.Addr]string{}
	for _, id := range nodes(state.Requests) {
		switch op := state.Requests[id]; {
		case op.Phase == fleet.OperationPending, op.Phase == fleet.OperationDone:
		case op.Kind == fleet.OperationFailover:
			to := cmp.Or(op.To, op.Favored)
			preferred[to] = append(preferred[to], op.Groups...)
		case op.Kind == fleet.OperationResync:
			resyncs[op.Resync.Replica] = op.ID
		case op.Kind == fleet.OperationPurge:
			purge(goals, state, op)
		case op.Kind == fleet.OperationDrain && !state.Drained(op.Node):
			goalOf(goals, op.Node).Drained = &fleet.Drain{By: op.By, At: op.Since}
		case op.Kind == fleet.OperationUndrain && state.Drained(op.Node):
			goals[op.Node].Drained = nil
		}
	}
	for node, goal := range goals {
		for i := range goal.Instances {
			g := &goal.Instances[i]
			g.Drained, g.Resync = goal.Drained != nil, resyncs[g.Addr]
			g.Preferred = g.Kind == fleet.KindRedis && slices.Contains(preferred[node], g.Group)
		}
	}
}

// purge adds a purge request to the goals of nodes with data of a removed group.
func purge(goals map[string]*fleet.Goal, state fleet.State, op fleet.Operation) {
	for _, group := range slices.DeleteFunc(slices.Clone(op.Groups), state.Has) {
		for _, node := range state.NodesWithLeftovers(group) {
			goal := goalOf(goals, node)
			goal.Purge = append(goal.Purge, fleet.Purge{Group: group, Request: op.ID, Until: op.Since.Add(fleet.PurgeTimeout)})
		}
	}
}
