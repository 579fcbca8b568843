package plan

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// mark says in the goals who is drained and who is preferred. A node stays drained as long as its goal
// says so, until an operation lifts that. A server is preferred only while its failover is open.
func mark(goals map[string]*fleet.Goal, w fleet.World) {
	for node, goal := range goals {
		goal.Drained = w.Goals[node].Drained
	}
	preferred := map[string][]string{}
	for _, id := range nodes(w.Requests) {
		switch r := w.Requests[id]; {
		case r.Phase == fleet.RequestMade, r.Phase == fleet.RequestDone:
		case r.Kind == fleet.RequestFailover:
			preferred[r.To] = append(preferred[r.To], r.Groups...)
		case r.Kind == fleet.RequestDrain && !w.Drained(r.Node):
			if goals[r.Node] == nil {
				goals[r.Node] = &fleet.Goal{Node: r.Node}
			}
			goals[r.Node].Drained = &fleet.Drain{By: r.By, At: r.Since}
		case r.Kind == fleet.RequestUndrain && w.Drained(r.Node):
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
