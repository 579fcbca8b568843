package rebuild

import (
	"strings"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// PauseRemovals pauses the removals and purges that are queued in a restored snapshot. An operator may have aborted them
// since, and the agents would know nothing of that.
func PauseRemovals(w fleet.State) (s Step) {
	for _, r := range operation.Open(w) {
		if r.Kind != fleet.OperationRemove && r.Kind != fleet.OperationPurge || operation.Begun(r) || r.Paused != "" {
			continue
		}
		r.Paused = restoredBy
		s.Requests = append(s.Requests, r)
		s.Events = append(s.Events, operation.Event(w, strings.Join(r.Groups, ","), r, "operation "+r.ID+" ("+string(r.Kind)+") is paused",
			"Consul was restored from an older snapshot, and it may have been aborted since; run redfleet operations resume or abort"))
	}
	return s
}

// endReversedDrains ends a drain that is running in the snapshot if the node was undrained later, and the other way round.
func (m merger) endReversedDrains() (s Step) {
	const why = "Consul was restored from an older snapshot, and a later operation on the node had reversed this one"
	for _, r := range operation.Open(m.w) {
		drains := r.Kind == fleet.OperationDrain
		offer, offered := m.offers[r.Node]
		if !drains && r.Kind != fleet.OperationUndrain || !offered || offer.Goal.Omits(m.w.Goals[r.Node]) {
			continue
		}
		if m.w.Drained(r.Node) == drains && (offer.Goal.Drained != nil) != drains {
			ended, _ := operation.Finish(m.w, r, true, why)
			s.Requests = append(s.Requests, ended.Requests...)
			s.Events = append(s.Events, operation.Event(m.w, "", r, "operation "+r.ID+" ended for node "+r.Node, why))
		}
	}
	return s
}
