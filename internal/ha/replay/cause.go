package replay

import (
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// requestLifetime is how long after its request a switchover can still promote a server.
const requestLifetime = time.Minute

// disproved replaces the reason of an older agent, which names any switchover of the previous minute.
const disproved = "not recorded: an older agent named a switchover that did not cause this failover"

// Cause returns the command whose switchover caused the failover event e, which is not among events yet. If there is none,
// pending reports whether a switchover away from the old master has yet to record its outcome.
func Cause(events map[string]fleet.Event, e fleet.Event) (command string, pending bool) {
	const id = "new"
	all := map[string]fleet.Event{id: e}
	maps.Copy(all, events)
	list := List(all)
	f := list[slices.IndexFunc(list, func(f Failover) bool { return f.Is(id) })]
	return f.planned.Text, !f.planned.known() && f.openRequest(marksOf(e.Group, events, f.Shard)).known()
}

// Explain corrects, in place, the failover events of a switchover whose outcome was recorded after them. events can be of
// several groups.
func Explain(events map[string]fleet.Event) {
	for _, own := range ByGroup(events) {
		for _, f := range List(own) {
			if !f.planned.known() {
				continue
			}
			for _, id := range append(f.also, f.Event) {
				e := events[id]
				e.Why, e.Severity = f.Why, fleet.SeverityInfo
				events[id] = e
			}
		}
	}
}

// ByGroup returns the events of each group.
func ByGroup(events map[string]fleet.Event) map[string]map[string]fleet.Event {
	all := map[string]map[string]fleet.Event{}
	for id, e := range events {
		for _, group := range e.Groups() {
			if all[group] == nil {
				all[group] = map[string]fleet.Event{}
			}
			all[group][id] = e
		}
	}
	return all
}

// openRequest returns the last request to move the master from f.From, unless it has an outcome or has expired. It can be
// dated after f, because another node's clock timed it.
func (f *Failover) openRequest(all marks) mark {
	request := all.of(f.From, fleet.MarkPlanned).last()
	if f.At.Sub(request.At).Abs() >= requestLifetime || len(all.since(request.At).of(f.From, fleet.MarkHeld, fleet.MarkAbandoned)) > 0 {
		return mark{}
	}
	return request
}

// attribute links f to the switchover that caused it, if any, and corrects its reason. previous is the time of the
// shard's previous failover.
func (f *Failover) attribute(all marks, previous time.Time) {
	confirming := all.where(func(m mark) bool { return f.confirmedBy(m, previous) })
	f.planned = confirming.where(func(m mark) bool { return m.Word == fleet.MarkPlanned }).last()
	f.held = confirming.where(func(m mark) bool { return m.Word == fleet.MarkHeld }).last()
	recent := all.since(previous).until(f.At.Add(late))
	switch {
	case f.planned.known():
	case f.held.known():
		f.planned = all.until(f.held.At).of(f.From, fleet.MarkPlanned).last()
	case f.ReplID == "" && slices.ContainsFunc(all, func(m mark) bool { return m.Word == fleet.MarkPlanned && m.Text == f.Why }):
		// The outcome is missing or pruned, so an older agent's reason stands unless the old master failed.
		request := f.openRequest(recent)
		failed := recent.since(request.At).until(f.At).of(f.From, fleet.MarkEnded, fleet.MarkAsked, "+odown")
		if request.Text == f.Why && len(failed) == 0 {
			f.planned = request
		} else {
			f.Why = disproved
		}
	}
	if f.planned.known() {
		f.Why = f.planned.Text
	}
}

// confirmedBy reports whether m is the outcome of the switchover that promoted f.To. Each promotion generates a new
// replication ID, which identifies it. Older daemons record none, so the switchover must then have completed the same move
// since the previous failover.
func (f *Failover) confirmedBy(m mark, previous time.Time) bool {
	if m.ReplID != "" && f.ReplID != "" {
		return m.ReplID == f.ReplID
	}
	return m.Of == f.From && m.To == f.To && m.For > 0 &&
		m.At.After(previous) && m.At.Before(f.At.Add(late)) && f.At.Sub(m.At) < requestLifetime
}
