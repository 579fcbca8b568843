package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// setFlags sets the drain, preference and resync flags in the goals. A drain persists in the goal until an
// undrain. A server is preferred only during the switchover to it.
func setFlags(goals map[string]*fleet.Goal, state fleet.State) {
	for node, goal := range goals {
		goal.Drained = state.Goals[node].Drained
	}
	type server struct{ node, group string }
	rounds, resyncs := map[server]string{}, map[fleet.Addr]string{}
	for _, id := range nodes(state.Operations) {
		switch op := state.Operations[id]; {
		case op.Phase == fleet.OperationPending, op.Phase == fleet.OperationDone:
		case op.Kind == fleet.OperationFailover:
			for _, group := range op.Groups {
				rounds[server{cmp.Or(op.To, op.Favored), group}] = preferenceRound(op, state.Now)
			}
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
			if g.Kind == fleet.KindRedis {
				g.PreferredRound, g.Preferred = rounds[server{node, g.Group}]
			}
		}
	}
}

// preferenceRound returns a value that changes every fleet.PreferenceRenewal. Agents only compare it with the last one.
func preferenceRound(op fleet.Operation, now time.Time) string {
	return fmt.Sprintf("%s/%d", op.ID, int64(now.Sub(op.Since)/fleet.PreferenceRenewal))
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
