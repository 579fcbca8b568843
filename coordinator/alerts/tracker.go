package alerts

import (
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
	"github.com/redfleet/redfleet/packaging/prometheus"
)

// quietPeriod is how long a problem must be absent before its alert ends, so that one that comes and goes is one alert.
const quietPeriod = 10 * time.Second

// Tracker starts and ends a fleet's alerts during one leader's term.
type Tracker struct {
	fleet string
	// firing is in the order in which the alerts started.
	firing []fleet.Alert
	// pending holds when each problem without an alert began, and absent when each alert's problem ended.
	pending, absent map[identity]time.Time
}

// NewTracker returns a tracker that continues the alerts of the previous leader.
func NewTracker(fleetName string, firing []fleet.Alert) *Tracker {
	return &Tracker{fleet: fleetName, firing: slices.Clone(firing), pending: map[identity]time.Time{}, absent: map[identity]time.Time{}}
}

// Firing returns the alerts without their texts.
func (t *Tracker) Firing() []fleet.Alert { return slices.Clone(t.firing) }

// Update takes all current problems, and returns the events of the alerts that start or end.
func (t *Tracker) Update(problems []assess.Problem, now time.Time) (events []fleet.Event) {
	present := map[identity]bool{}
	for _, p := range problems {
		present[identityOf(alertFor(p))] = true
	}
	maps.DeleteFunc(t.pending, func(id identity, _ time.Time) bool { return !present[id] })
	maps.DeleteFunc(t.absent, func(id identity, _ time.Time) bool { return present[id] })
	started, ended := t.start(problems, now), t.end(present, now)
	for _, a := range Merge(t.fleet, started) {
		events = append(events, Started(a, now))
	}
	for _, a := range Merge(t.fleet, ended) {
		e := Ended(a, now)
		if others := t.namesIn(e.Groups()); len(others) > 0 { // one of them may merely hide the problem
			e.Why += "; still firing: " + text.List(others)
		}
		events = append(events, e)
	}
	return events
}

func (t *Tracker) start(problems []assess.Problem, now time.Time) (started []fleet.Alert) {
	firing := map[identity]bool{}
	for _, a := range t.firing {
		firing[identityOf(a)] = true
	}
	for _, p := range problems {
		a := alertFor(p)
		id := identityOf(a)
		if firing[id] {
			continue
		}
		if t.pending[id].IsZero() {
			t.pending[id] = now
		}
		if now.Sub(t.pending[id]) >= prometheus.Rules()[a.Name].For {
			a.Since = t.pending[id].UTC().Truncate(time.Second)
			delete(t.pending, id)
			firing[id], started = true, append(started, a)
		}
	}
	t.firing = append(t.firing, started...)
	return started
}

func (t *Tracker) end(present map[identity]bool, now time.Time) (ended []fleet.Alert) {
	t.firing = slices.DeleteFunc(t.firing, func(a fleet.Alert) bool {
		id := identityOf(a)
		if present[id] {
			return false
		}
		if t.absent[id].IsZero() {
			t.absent[id] = now
		}
		if now.Sub(t.absent[id]) < quietPeriod {
			return false
		}
		delete(t.absent, id)
		ended = append(ended, a)
		return true
	})
	return ended
}

// namesIn returns the names of the alerts of the groups or of the whole fleet.
func (t *Tracker) namesIn(groups []string) (names []string) {
	for _, a := range t.firing {
		if a.Group == "" || slices.Contains(groups, a.Group) {
			names = append(names, a.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// proxyPollInterval is how soon a problem of a proxy is checked again, because the leader does not watch their reports.
const proxyPollInterval = 2 * time.Second

// Wait returns how long the next Update can wait if nothing changes, up to limit.
func (t *Tracker) Wait(now time.Time, limit time.Duration) time.Duration {
	for id, since := range t.pending {
		limit = min(limit, since.Add(prometheus.Rules()[id.name].For).Sub(now))
		if id.subject.Proxy != "" {
			limit = min(limit, proxyPollInterval)
		}
	}
	for _, since := range t.absent {
		limit = min(limit, since.Add(quietPeriod).Sub(now))
	}
	return limit
}

// Started returns the event for the start of an alert that has its texts.
func Started(a fleet.Alert, now time.Time) fleet.Event {
	return event(a, now, fleet.CodeAlertStarted, string(a.Severity)+" "+a.Name+": "+a.Summary, a.FirstStep)
}

// Ended returns the event for the end of an alert that has its texts.
func Ended(a fleet.Alert, now time.Time) fleet.Event {
	lasted := now.Sub(a.Since).Round(time.Second)
	return event(a, now, fleet.CodeAlertEnded, a.Name+" has ended after "+lasted.String(), "the alert was: "+a.Summary)
}

func event(a fleet.Alert, now time.Time, code fleet.Code, what, why string) fleet.Event {
	return fleet.Event{At: now, Group: a.Group, Node: a.Node, Kind: fleet.EventAlert, Severity: a.Severity, Alert: &a,
		Code: code, What: what, Why: why}
}
