package coordinator

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation/drain"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// healthTracker turns changes in the health of nodes and groups into events, one for each change.
type healthTracker struct {
	// groups holds the last assessments.
	groups map[string]fleet.Assessment
	// offline holds the nodes that are known to be lost.
	offline map[string]bool
	masters masterTracker
	outages outageTracker
}

func newHealthTracker() healthTracker {
	return healthTracker{groups: map[string]fleet.Assessment{}, offline: map[string]bool{}, outages: outageTracker{},
		masters: masterTracker{master: map[string]string{}, unrecorded: map[string]fleet.Event{}}}
}

// update takes the assessments of state. It returns an event for each node that was lost or has returned, and then for each group that
// changed state or lost its master. A lost node's event stands for all groups that it merely degrades.
func (h *healthTracker) update(state fleet.State, all []fleet.Assessment, now time.Time) []fleet.Event {
	previous := maps.Clone(h.groups)
	for _, a := range all {
		h.groups[a.Name] = a
		rec, recorded := state.Groups[a.Name]
		h.masters.observeGroup(a, recorded && rec.Phase != fleet.PhaseServing, now)
	}
	events := h.nodeEvents(state, now)
	if len(previous) == 0 { // the previous leader has reported these, unless it was lost with the node
		return slices.DeleteFunc(h.outages.mark(state, all, events, now), func(e fleet.Event) bool { return e.Outage == "" })
	}
	headlines := events
	for _, a := range all {
		before, known := previous[a.Name]
		lostMaster := before.Master != nil && a.Master == nil
		explained := before.State == fleet.GroupServing && a.State == fleet.GroupDegraded && !lostMaster &&
			slices.ContainsFunc(headlines, func(e fleet.Event) bool {
				return h.offline[e.Node] && slices.Contains(e.Groups(), a.Name)
			})
		e := fleet.Event{At: now, Group: a.Name, Why: a.Reason, Code: fleet.CodeGroupHealth}
		switch {
		case !known || explained:
			continue
		case before.State != a.State:
			e.What = "group " + a.Name + ": state is " + string(a.State) + ", was " + string(before.State)
		case lostMaster:
			e.What = "no server is known to be the master of group " + a.Name
		default:
			continue
		}
		events = append(events, e)
	}
	return h.outages.mark(state, all, events, now)
}

// nodeEvents reports the nodes that were lost or have returned. A node counts as lost once its agent is offline and a
// group is affected, so a quick restart of the agent goes unnoticed.
func (h *healthTracker) nodeEvents(state fleet.State, now time.Time) (events []fleet.Event) {
	maps.DeleteFunc(h.offline, func(node string, _ bool) bool { return len(drain.GroupsOn(state, node)) == 0 })
	for _, node := range slices.Sorted(maps.Keys(state.Reports)) {
		if health.IsOnline(state, node) != h.offline[node] {
			continue
		}
		groups := drain.GroupsOn(state, node)
		e := fleet.Event{At: now, Node: node, Group: strings.Join(groups, ",")}
		var states []string
		for _, name := range groups {
			if a, known := h.groups[name]; known && a.State != fleet.GroupServing {
				states = append(states, "group "+name+" is "+string(a.State))
			}
		}
		switch {
		case h.offline[node]:
			delete(h.offline, node)
			e.What, e.Code = "node "+node+" is back online", fleet.CodeNodeOnline
		case len(states) > 0:
			h.offline[node], e.Code = true, fleet.CodeNodeOffline
			e.What = "node " + node + " is offline"
			e.Why = "its agent does not respond; " + strings.Join(states, ", ")
		default:
			continue
		}
		events = append(events, e)
	}
	return events
}
