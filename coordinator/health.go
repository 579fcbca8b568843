package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation/drain"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/replay"
)

// healthTracker turns changes in the health of nodes and groups into events, one for each change.
type healthTracker struct {
	// groups holds the last assessments.
	groups map[string]fleet.Assessment
	// offline holds the nodes that are known to be lost.
	offline map[string]bool
	masters masterTracker
	outages outageTracker
	// began is the start of the term.
	began time.Time
}

// takeoverTime is how long a new leader needs to notice what happened before its term.
const takeoverTime = 15 * time.Second

func newHealthTracker() healthTracker {
	return healthTracker{groups: map[string]fleet.Assessment{}, offline: map[string]bool{}, outages: outageTracker{},
		masters: masterTracker{master: map[string]string{}, unrecorded: map[string]fleet.Event{}}}
}

// recall continues from what earlier leaders recorded. history is keyed by ID.
func (h *healthTracker) recall(history map[string]fleet.Event, now time.Time) {
	h.began = now
	for _, id := range slices.Sorted(maps.Keys(history)) {
		e := history[id]
		h.outages.apply(e)
		if e.Code == fleet.CodeNodeOffline || e.Code == fleet.CodeNodeOnline {
			h.offline[e.Node] = e.Code == fleet.CodeNodeOffline
		}
	}
}

// backdate gives the events of an update the times at which the agents first saw the fault. Without a leader, as after the
// loss of its node, a fault goes unrecorded for a while.
func (h *healthTracker) backdate(events []fleet.Event, state fleet.State, history func() map[string]fleet.Event) {
	for i, e := range events {
		switch {
		case e.Code == fleet.CodeNodeOffline:
			events[i].At = replay.OfflineSince(history(), e.Node, state.Reports[e.Node].Report.At, e.At)
		case e.Outage != "" && e.Outage != fleet.OutageOver && e.At.Sub(h.began) < takeoverTime:
			events[i].At = cmp.Or(replay.UnrecordedSince(replay.ByGroup(history())[e.Group], e.At), e.At)
		}
	}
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
		case h.offline[node] && state.Silent == nil && now.Sub(h.began) < takeoverTime:
			continue // until Consul's checks have been read, a dead node's session makes it look online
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
