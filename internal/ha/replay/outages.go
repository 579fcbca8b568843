package replay

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Outage is an unplanned time in which a group or shard was down, refused writes or was degraded.
type Outage struct {
	// State is `down`, `refusing` or `degraded`. Shard is set if a cluster's shard lost its master.
	State fleet.OutageStage `json:"state"`
	Shard int               `json:"shard,omitempty"`
	Cause string            `json:"cause"`
	// Began is the start, which for a failed master is its last sign of life. Until is when writes were accepted again. It
	// is omitted before that, and for `degraded`.
	Began time.Time `json:"began"`
	Until time.Time `json:"until,omitzero"`
	// LeastMS and MostMS are the bounds on the time without writes, if the agents observed both of its ends.
	LeastMS int64 `json:"least_ms,omitempty"`
	MostMS  int64 `json:"most_ms,omitempty"`
	// Ongoing is true until the group has recovered. Healthy is when a coordinator found it healthy again.
	Ongoing bool      `json:"ongoing"`
	Healthy time.Time `json:"healthy,omitzero"`
	// Failover is the ID of the event whose replay has the details.
	Failover  string      `json:"failover,omitempty"`
	Discarded []Discarded `json:"discarded,omitempty"`
	// server is the master or the node that failed, if known.
	server string
}

const (
	// noticeDelay is how long after a fault a coordinator may record its effects.
	noticeDelay = 15 * time.Second
	// pollGap is the time between two polls of an agent.
	pollGap = 1200 * time.Millisecond
)

// Outages returns the outages in a group's events, oldest first. The agents' marks give the times in which no master
// accepted writes, whether or not a coordinator was running. The coordinators' events add what the agents did not record.
func Outages(group string, events map[string]fleet.Event) []Outage {
	all, failovers := outages{}, timelinesOf(group, events)
	for _, t := range failovers {
		if t.gone.known() {
			all = append(all, t.outage())
		}
	}
	for _, p := range periodsOf(events) {
		for _, s := range p {
			all = all.withStage(s, group, events)
		}
		for _, e := range p.causes(events) {
			all = all.withCause(e, p.end())
		}
	}
	slices.SortStableFunc(all, func(a, b Outage) int { return a.Began.Compare(b.Began) })
	for _, t := range failovers {
		all.link(t)
	}
	return all
}

// outage returns the outage that a master's failure caused.
func (t *timeline) outage() Outage {
	o := Outage{State: fleet.OutageDown, Shard: t.Shard, server: t.From, Failover: t.Event, Discarded: t.discarded(),
		Began: cmp.Or(t.sign, t.gone).At, Until: t.moved, Cause: "the master on " + t.From + " stopped responding"}
	if own := t.marks.until(t.moved).of(t.From, fleet.MarkEnded, fleet.MarkEnding, fleet.MarkRefuses).last(); own.known() {
		o.Cause = describe(own.TraceEvent)
	}
	if g := t.gap(); g != nil {
		o.Until, o.LeastMS, o.MostMS = g.Until, g.LeastMS, g.MostMS
	}
	return o
}

// Lasted describes the time without writes. It returns "" if there was none, or if it has not ended.
func (o Outage) Lasted() string {
	switch {
	case o.Until.IsZero():
		return ""
	case o.LeastMS > 0:
		return ms(o.LeastMS) + " to " + ms(o.MostMS)
	case o.MostMS > 0:
		return "at most " + ms(o.MostMS)
	}
	return "about " + formatDuration(max(0, o.Until.Sub(o.Began)))
}

// includes reports whether something that was recorded at a time belongs to o.
func (o Outage) includes(at time.Time) bool {
	until := orNever(o.Until)
	if o.State == fleet.OutageDegraded {
		until = o.Began
	}
	return !at.Add(late).Before(o.Began) && at.Before(until.Add(noticeDelay))
}

// orNever returns t, or the distant future if t is zero.
func orNever(t time.Time) time.Time { return cmp.Or(t, time.Unix(1<<40, 0)) }

// stage is the event with which a coordinator recorded a state of the group. until is zero while that state lasts.
type stage struct {
	fleet.Event
	until time.Time
}

// period is the stages from a fault until the group is healthy.
type period []stage

func (p period) end() time.Time { return p[len(p)-1].until }

func periodsOf(events map[string]fleet.Event) (all []period) {
	for _, id := range slices.Sorted(maps.Keys(events)) {
		e, last := events[id], len(all)-1
		open := last >= 0 && all[last].end().IsZero()
		switch {
		case e.Outage == "", open && e.Node != "":
		case open:
			all[last][len(all[last])-1].until = e.At
			if e.Outage != fleet.OutageOver {
				all[last] = append(all[last], stage{Event: e})
			}
		case e.Outage != fleet.OutageOver:
			all = append(all, period{{Event: e}})
		}
	}
	return all
}

// causes returns the period's first event and those of the nodes that it lost, oldest first.
func (p period) causes(events map[string]fleet.Event) []fleet.Event {
	causes := []fleet.Event{p[0].Event}
	for _, id := range slices.Sorted(maps.Keys(events)) {
		e := events[id]
		if e.Code == fleet.CodeNodeOffline && e.At.After(p[0].At.Add(-noticeDelay)) && e.At.Before(orNever(p.end())) {
			causes = append(causes, e)
		}
	}
	slices.SortStableFunc(causes, func(a, b fleet.Event) int { return a.At.Compare(b.At) })
	return causes
}

type outages []Outage

// withStage adds the time without writes that a coordinator recorded, unless the list already has it.
func (all outages) withStage(s stage, group string, events map[string]fleet.Event) outages {
	o := Outage{State: s.Outage, Cause: cmp.Or(s.Why, s.What), Began: s.At, Until: s.until, Ongoing: s.until.IsZero()}
	switch s.Outage {
	case fleet.OutageDown:
		all = all.withFailedMasters(s, marksOf(group, events, anyShard))
	case fleet.OutageRefusing:
		o = o.asObserved(events)
	default:
		return all
	}
	listed := func(other Outage) bool {
		// A new leader can record the end long after it happened, but only the agents see how long a refusal lasts.
		endsWith := o.State == fleet.OutageDown && !o.Ongoing || other.includes(orNever(o.Until))
		overlaps := other.Began.Before(orNever(o.Until)) && o.Began.Before(orNever(other.Until).Add(late))
		beginsWith := o.State == fleet.OutageDown || other.includes(o.Began)
		return other.State == fleet.OutageDown && overlaps && beginsWith && endsWith
	}
	if slices.ContainsFunc(all, listed) {
		return all
	}
	return append(all, o)
}

// withFailedMasters adds the masters that were down during s, and that no failover has replaced.
func (all outages) withFailedMasters(s stage, ms marks) outages {
	for _, m := range ms.since(s.At.Add(-early)).until(orNever(s.until)).where(mark.showsMasterDown) {
		after := ms.since(m.At).where(func(next mark) bool { return next.Shard == m.Shard })
		served := after.until(orNever(s.until).Add(late)).where(func(next mark) bool { return next.Word == fleet.MarkServes }).first()
		recovered := earliest(s.At, served, after.of(m.Of, "-sdown", fleet.MarkCleared).first())
		listed := func(o Outage) bool { return o.server == m.Of && o.includes(m.At) }
		if s.At.Sub(recovered) > late || slices.ContainsFunc(all, listed) {
			continue
		}
		t := timeline{Failover: Failover{Move: fleet.Move{From: m.Of, Shard: m.Shard}}, moved: m.At, marks: marks{m}}
		t.failure(ms.until(m.At))
		t.gone = cmp.Or(t.gone, m)
		o := t.outage()
		o.Until = cmp.Or(served.At, s.until)
		o.Ongoing = o.Until.IsZero()
		if served.known() && t.sign.known() {
			o.MostMS = o.Until.Sub(o.Began).Milliseconds()
		}
		all = append(all, o)
	}
	return all
}

func (m mark) showsMasterDown() bool {
	words := []string{fleet.MarkEnded, fleet.MarkEnding, fleet.MarkSilent, fleet.MarkFailed}
	return slices.Contains(words, m.Word) || m.Word == "+sdown" && m.Role == "master"
}

// asObserved returns a refusal of writes with the times of the master's agent, if that has recorded them.
func (o Outage) asObserved(events map[string]fleet.Event) Outage {
	var began, ended time.Time
	for _, e := range events {
		switch {
		case e.Code == fleet.CodeWritesRefused && e.At.After(began) && e.At.Before(o.Began.Add(late)):
			began = e.At
		case e.Code == fleet.CodeWritesAccepted && e.At.After(ended) && e.At.Before(orNever(o.Until).Add(late)):
			ended = e.At
		}
	}
	hasEnded := !ended.Before(began.Add(-pollGap)) // the end of a single refusal is dated by the same poll
	if o.Began.Sub(began) > early || hasEnded && o.Began.Sub(ended) > late {
		return o // those events are of an earlier refusal
	}
	o.Began = began
	if hasEnded && !o.Ongoing {
		o.Until = ended
		o.LeastMS, o.MostMS = max(0, ended.Sub(began)-pollGap).Milliseconds(), (ended.Sub(began) + 2*pollGap).Milliseconds()
	}
	return o
}

// withCause adds an event of a period to the outages that it explains, or else as a degradation.
func (all outages) withCause(e fleet.Event, healthy time.Time) outages {
	explains := func(o Outage) bool {
		sameNode := nodeOf(o.server) == e.Node || o.server == "" && o.State != fleet.OutageRefusing
		ofEarlierPeriod := !o.Healthy.IsZero() && !o.Healthy.Equal(healthy)
		return o.includes(e.At) && !ofEarlierPeriod && (e.Node == "" || sameNode)
	}
	if !slices.ContainsFunc(all, explains) {
		all = append(all, Outage{State: fleet.OutageDegraded, Began: e.At, Cause: cmp.Or(e.Why, e.What)})
	}
	for i := range all {
		o := &all[i]
		if !explains(*o) {
			continue
		}
		if e.Node != "" {
			o.Cause, o.server = "node "+e.Node+" went offline", cmp.Or(o.server, e.Node)
		}
		o.Healthy, o.Ongoing = healthy, healthy.IsZero()
	}
	return all
}

// link adds a failover whose marks are missing to the latest outage that includes it.
func (all outages) link(t timeline) {
	if t.gone.known() || t.planned.known() || t.held.known() {
		return
	}
	for i, o := range slices.Backward(all) {
		if o.Failover == "" && o.includes(t.At) {
			all[i].Failover, all[i].Discarded = t.Event, t.discarded()
			return
		}
	}
}
