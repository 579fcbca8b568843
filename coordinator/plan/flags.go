package plan

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// setFlags sets the drain and preference flags in the goals. A drain persists in the goal until an
// undrain. A server is preferred only during the switchover to it.
func setFlags(goals map[string]*fleet.Goal, w fleet.State) {
	for node, goal := range goals {
		goal.Drained = w.Goals[node].Drained
	}
	preferred := map[string][]string{}
	for _, id := range nodes(w.Requests) {
		switch r := w.Requests[id]; {
		case r.Phase == fleet.OperationPending, r.Phase == fleet.OperationDone:
		case r.Kind == fleet.OperationFailover:
			preferred[r.To] = append(preferred[r.To], r.Groups...)
		case r.Kind == fleet.OperationPurge:
			purge(goals, w, r)
		case r.Kind == fleet.OperationDrain && !w.Drained(r.Node):
			goalOf(goals, r.Node).Drained = &fleet.Drain{By: r.By, At: r.Since}
		case r.Kind == fleet.OperationUndrain && w.Drained(r.Node):
			goals[r.Node].Drained = nil
		}
	}
	for node, goal := range goals {
		for i := range goal.Instances {
			g := &goal.Instances[i]
			g.Drained = goal.Drained != nil
			g.Preferred = g.Kind == fleet.KindRedis && slices.Contains(preferred[node], g.Group)
		}
	}
}

// purge adds a purge request to the goals of nodes with data of a removed group.
func purge(goals map[string]*fleet.Goal, w fleet.State, r fleet.Operation) {
	for _, group := range slices.DeleteFunc(slices.Clone(r.Groups), w.Has) {
		for _, node := range w.NodesWithLeftovers(group) {
			goal := goalOf(goals, node)
			goal.Purge = append(goal.Purge, fleet.Purge{Group: group, Request: r.ID, Until: r.Since.Add(fleet.PurgeTimeout)})
		}
	}
}
