package replay

import (
	"cmp"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// failureIn returns the server or sentinel whose failure a mark suggests, if any, and when that began.
func failureIn(m fleet.TraceEvent) (server string, began time.Time) {
	switch m.Word {
	case fleet.MarkEnded, fleet.MarkSilent, fleet.MarkUnanswered, "+sdown", fleet.MarkSuspected, fleet.MarkFailed:
		return m.Of, m.At.Add(-m.For.Std())
	case fleet.MarkLinkLost:
		return m.To, m.At
	}
	return "", time.Time{}
}

// OfflineSince returns when an offline node was first missed after its last report. noticed is when a coordinator missed it,
// if that is not among the events yet. Without any such time, it returns reported.
func OfflineSince(events map[string]fleet.Event, node string, reported, noticed time.Time) time.Time {
	first := noticed
	consider := func(at time.Time) {
		if gap := at.Sub(reported); gap > -late && gap < fleet.OldestReport && at.Before(orNever(first)) {
			first = at
		}
	}
	for _, e := range events {
		if e.Code == fleet.CodeNodeOffline && e.Node == node {
			consider(e.At)
		}
		for _, m := range e.Marks {
			if server, began := failureIn(m); nodeOf(server) == node {
				consider(began)
			}
		}
	}
	return cmp.Or(first, reported)
}

// UnrecordedSince returns the first recent sign of a failure in a group's events that belongs to no recorded outage, or the
// zero time.
func UnrecordedSince(events map[string]fleet.Event, now time.Time) (first time.Time) {
	floor := now.Add(-early)
	for _, p := range periodsOf(events) {
		if end := orNever(p.end()); end.After(floor) {
			floor = end
		}
	}
	for _, e := range events {
		for _, m := range e.Marks {
			if _, began := failureIn(m); began.After(floor) && began.Before(cmp.Or(first, now)) {
				first = began
			}
		}
	}
	return first
}
