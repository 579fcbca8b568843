package replay

import (
	"cmp"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// A sentinel may see the promotion up to late after the failover event, or early before it.
	late, early = 3 * time.Second, 2 * time.Minute
	// stale is the age at which a sign of life no longer dates a failure.
	stale = 2 * time.Minute
	// aftermath is how long after a promotion all marks are shown. Later, only the old master's
	// return is.
	aftermath = 30 * time.Second
)

// mark is a fleet.TraceEvent with its lane. The zero value means none.
type mark struct {
	fleet.TraceEvent
	lane string
}

func (m mark) known() bool { return m.Word != "" }

// marks is sorted by time.
type marks []mark

func (ms marks) where(keep func(mark) bool) (out marks) {
	for _, m := range ms {
		if keep(m) {
			out = append(out, m)
		}
	}
	return out
}

// of filters by server and Word.
func (ms marks) of(server string, words ...string) marks {
	return ms.where(func(m mark) bool { return m.Of == server && m.Role != "sentinel" && slices.Contains(words, m.Word) })
}

func (ms marks) in(lane string) marks { return ms.where(func(m mark) bool { return m.lane == lane }) }

func (ms marks) since(t time.Time) marks {
	return ms[sort.Search(len(ms), func(i int) bool { return !ms[i].At.Before(t) }):]
}

func (ms marks) until(t time.Time) marks {
	return ms[:sort.Search(len(ms), func(i int) bool { return ms[i].At.After(t) })]
}

func (ms marks) first() mark {
	if len(ms) == 0 {
		return mark{}
	}
	return ms[0]
}

func (ms marks) last() mark {
	if len(ms) == 0 {
		return mark{}
	}
	return ms[len(ms)-1]
}

// anyShard selects the marks of all shards.
const anyShard = -1

// marksOf returns the deduplicated marks of a shard or unsharded group.
func marksOf(group string, events map[string]fleet.Event, shard int) (all marks) {
	seen := map[mark]bool{}
	for _, id := range slices.Sorted(maps.Keys(events)) {
		e := events[id]
		if e.Planned(group, e.Node) {
			e.Marks = []fleet.TraceEvent{{At: e.At, Word: fleet.MarkPlanned, Of: e.Node, Text: e.Why}}
		}
		for _, one := range e.EffectiveMarks() {
			m := mark{one, e.Node}
			m.At = m.At.UTC()
			switch m.Word {
			case fleet.MarkPlanned:
				m.lane = LaneOperator
			case fleet.MarkHeld, fleet.MarkWaited:
				m.lane = LaneClients
			}
			if (m.Shard == shard || m.Shard == 0 || shard == anyShard) && m.known() && !seen[m] {
				seen[m], all = true, append(all, m)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b mark) int { return a.At.Compare(b.At) })
	return all
}

// timeline holds one failover's marks and milestones.
type timeline struct {
	Failover
	// marks ends where the next failover begins, and later continues beyond that.
	marks, later marks
	// began is the start, and moved when the new master was first seen in that role.
	began, moved time.Time
	// If the old master failed, sign is its last sign of life and gone the first sign of failure.
	sign, gone mark
	// seen is its agent's last poll before the promotion.
	seen mark
	// asked is an agent's failover request.
	asked mark
	// sent is the promotion command, and promoted the poll that confirmed it.
	elected, sent, promoted mark
}

// timelinesOf returns a timeline for each failover in List(events). It separates the marks of adjacent failovers: each
// starts when it is first noticed.
func timelinesOf(group string, events map[string]fleet.Event) (all []timeline) {
	previous, unused := map[int]int{}, map[int]marks{}
	for _, f := range List(events) {
		i, follows := previous[f.Shard]
		if !follows {
			unused[f.Shard] = marksOf(group, events, f.Shard)
		}
		t := find(f, unused[f.Shard])
		if follows {
			all[i].marks = all[i].marks.where(func(m mark) bool { return m.At.Before(t.began) || !m.At.After(all[i].moved) })
		}
		previous[f.Shard], unused[f.Shard] = len(all), unused[f.Shard].since(t.moved)
		all = append(all, t)
	}
	return all
}

// find builds a timeline from the marks since the previous failover.
func find(f Failover, ms marks) timeline {
	t := timeline{Failover: f, moved: f.At}
	near := ms.since(f.At.Add(-early)).until(f.At.Add(late))
	t.promoted = near.of(f.To, fleet.MarkPromoted).last()
	if t.synchronous() {
		ms, near = ms.where(mark.appliesToSynchronous), near.where(mark.appliesToSynchronous)
	}
	t.sent = near.of(f.To, "+failover-state-wait-promotion").last()
	t.moved = earliest(t.moved, t.promoted, near.of(f.To, "+promoted-slave").last())
	t.moved = earliest(t.moved, near.since(t.sent.At).of(f.From, "+switch-master").where(func(m mark) bool { return m.To == f.To && t.moved.Sub(m.At) < late }).first())
	t.elected = near.of(f.From, "+elected-leader").where(func(m mark) bool { return !t.sent.known() || m.lane == t.sent.lane }).last()
	if !t.planned.known() && !t.held.known() {
		t.failure(ms.until(t.moved))
	}
	var tried mark
	if t.elected.known() {
		tried = near.until(t.elected.At).in(t.elected.lane).of(f.From, "+try-failover").last()
	}
	t.began = earliest(t.moved, t.sign, t.gone, t.planned, t.held, tried, t.sent)
	t.marks, t.later = ms.since(t.began), ms.since(t.began)
	t.seen = ms.since(t.began.Add(-late)).until(t.moved).of(f.From, fleet.MarkLastSeen).last()
	if !t.planned.known() {
		t.asked = t.marks.until(t.moved).of(f.From, fleet.MarkAsked).last()
	}
	return t
}

// failure sets sign and gone if the old master failed.
func (t *timeline) failure(before marks) {
	signs := before.of(t.From, fleet.MarkServes, fleet.MarkLastSeen, fleet.MarkLastAnswer, fleet.MarkLastStream, "-sdown", fleet.MarkCleared)
	// A master that rejects writes may still respond and replicate.
	served := before.of(t.From, fleet.MarkServes).last()
	if end := before.since(served.At).of(t.From, fleet.MarkEnded, fleet.MarkEnding, fleet.MarkRefuses).first(); end.known() {
		signs = signs.until(end.At)
	}
	sign := signs.last()
	after := before.since(sign.At)
	proof := after.of(t.From, fleet.MarkEnded, fleet.MarkEnding, fleet.MarkRefuses, fleet.MarkSilent, fleet.MarkAsked,
		"+sdown", fleet.MarkSuspected, fleet.MarkFailed).first()
	if t.synchronous() { // the agents can replace a lost master before any sentinel considers it down
		proof = cmp.Or(proof, t.promoted)
	}
	if !proof.known() {
		return
	}
	t.gone = after.where(func(m mark) bool {
		unanswered := m.Word == fleet.MarkUnanswered && m.Of == t.From
		linkLost := m.Word == fleet.MarkLinkLost && m.To == t.From && proof.At.Sub(m.At) < stale
		return m == proof || unanswered || linkLost
	}).first()
	t.gone = cmp.Or(t.gone, proof)
	if t.gone.At.Sub(sign.At) < stale {
		t.sign = sign
	}
}

func earliest(t time.Time, ms ...mark) time.Time {
	for _, m := range ms {
		if m.known() && m.At.Before(t) {
			t = m.At
		}
	}
	return t
}

// nodeOf returns the node of a name such as n1 or n1:6380.
func nodeOf(server string) string {
	node, _, _ := strings.Cut(server, ":")
	return node
}

func (t *timeline) decision() *Decision {
	if !t.elected.known() {
		return nil
	}
	own := t.marks.in(t.elected.lane).until(t.elected.At)
	d := &Decision{Sentinel: t.elected.lane, Epoch: t.elected.Epoch, Votes: []string{}, Asked: own.of(t.From, "+odown", "-odown").last().Word != "+odown"}
	for _, m := range t.marks.of(d.Sentinel, "+vote-for-leader") {
		if m.Epoch == d.Epoch {
			d.Votes = append(d.Votes, m.lane)
		}
	}
	slices.Sort(d.Votes)
	return d
}

// returned finds the mark where the old master rejoined as a replica.
func (t *timeline) returned() mark {
	return t.marks.since(t.moved).of(t.From, fleet.MarkFollows).first()
}

func (t *timeline) steps() []Step {
	steps := []Step{}
	add := func(m mark, text string) {
		steps = append(steps, Step{At: m.At, MS: m.At.Sub(t.began).Milliseconds(), Lane: m.lane, Word: m.Word, Of: m.Of, Text: text})
	}
	marks, returned := t.marks, t.returned()
	if !t.promoted.known() { // use the failover event instead
		marks = append(slices.Clone(marks), mark{fleet.TraceEvent{At: t.At, Word: fleet.MarkPromoted, Of: t.To}, nodeOf(t.To)})
		slices.SortStableFunc(marks, func(a, b mark) int { return a.At.Compare(b.At) })
	}
	for _, m := range marks {
		text, n := describe(m.TraceEvent), len(steps)
		switch {
		case !t.shown(m, returned):
		case m.Word == fleet.MarkServes && n > 0 && steps[n-1].Word == fleet.MarkPromoted && steps[n-1].At.Equal(m.At):
			steps[n-1].Text += " and accepts writes"
		case m.BySentinel():
			add(m, "sentinel "+m.lane+" "+text)
		default:
			add(m, text)
		}
	}
	return steps
}

// shown filters out redundant and late marks.
func (t *timeline) shown(m, returned mark) bool {
	switch {
	case m == t.sign, m == t.gone:
		return true
	case m.Word == fleet.MarkLastAnswer, m.Word == fleet.MarkUnanswered, m.Word == fleet.MarkLastStream:
		return false
	case m.Word == "+sdown" && m.Role == "replica" && m.Of == t.From: // repeated by each sentinel after the switch
		return false
	case m.Word == fleet.MarkLastSeen && t.marks.since(m.At).of(m.Of, fleet.MarkServes).until(m.At.Add(late)).first().known(): // same poll
		return false
	case m.Word == fleet.MarkLastSeen && (t.held.known() || t.planned.known()): // the agent does not see the pause
		return false
	case m.Word == "-odown" && m.At.After(t.moved):
		return false
	case m.Word == "-sdown" && m.Role == "sentinel":
		return false
	case m.Word == fleet.MarkDiscarded:
		return t.caused(m)
	case m.Word == fleet.MarkPlanned, m.Word == fleet.MarkHeld, m.Word == fleet.MarkAbandoned:
		return m == t.planned || m == t.held
	}
	return m.At.Sub(t.moved) <= aftermath || m.Of == t.From && m.Role != "sentinel" && !m.At.After(cmp.Or(returned.At, t.moved))
}
