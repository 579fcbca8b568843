// Package witness records Sentinel events and the agent's observations around a failover as trace
// entries (marks), and batches them into events. It performs no I/O and emits nothing in a steady
// state.
package witness

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/replay"
)

const (
	// A burst ends after quiet without new marks, or after longest in total.
	quiet, longest = 900 * time.Millisecond, 5 * time.Second
	// Rate limit per group: saved events, then one per refillEvery. Master changes are exempt.
	saved, refillEvery = 6, time.Minute
	// maxMarks limits the marks per event. The newest are kept.
	maxMarks = 40
)

// Tape buffers one node's marks. It is not safe for concurrent use.
type Tape struct {
	node      string
	bursts    map[string]*burst
	servers   map[fleet.InstanceID]*server
	sentinels map[fleet.InstanceID]*sentinel
}

// burst holds a group's unpublished marks.
type burst struct {
	marks       []fleet.TraceEvent
	dropped     int
	first, last time.Time
	moved       bool
	// paid is when the rate limit's allowance is full again.
	paid time.Time
}

// New returns an empty Tape for node.
func New(node string) *Tape {
	return &Tape{node: node, bursts: map[string]*burst{}, servers: map[fleet.InstanceID]*server{}, sentinels: map[fleet.InstanceID]*sentinel{}}
}

// Add buffers marks, which may predate now. It ignores groups that are still bootstrapping.
func (t *Tape) Add(g *fleet.InstanceGoal, now time.Time, marks ...fleet.TraceEvent) {
	if len(marks) == 0 || g.Seed != nil {
		return
	}
	b := t.bursts[g.Group]
	if b == nil {
		b = &burst{}
		t.bursts[g.Group] = b
	}
	if b.last = now; len(b.marks) == 0 {
		b.first = now
	}
	for _, m := range marks {
		b.moved = b.moved || m.Word == "+switch-master" || m.Word == fleet.MarkPromoted
		b.add(m)
	}
	if over := len(b.marks) - maxMarks; over > 0 {
		b.marks, b.dropped = slices.Delete(b.marks, 0, over), b.dropped+over
	}
}

// add appends m, keeping only the last two of a repeated mark.
func (b *burst) add(m fleet.TraceEvent) {
	var same []int
	for i, before := range b.marks {
		if before.Word == m.Word && before.Of == m.Of && before.To == m.To && before.Role == m.Role && before.Epoch == m.Epoch {
			same = append(same, i)
		}
	}
	if len(same) > 1 {
		b.marks, b.dropped = slices.Delete(b.marks, same[0], same[0]+1), b.dropped+1
	}
	b.marks = append(b.marks, m)
}

// Due returns an event for each finished burst that the rate limit allows.
func (t *Tape) Due(now time.Time) (events []fleet.Event) {
	for _, group := range slices.Sorted(maps.Keys(t.bursts)) {
		b := t.bursts[group]
		owed := max(0, b.paid.Sub(now))
		switch {
		case len(b.marks) == 0 && owed == 0:
			delete(t.bursts, group)
		case len(b.marks) == 0, now.Sub(b.last) < quiet && now.Sub(b.first) < longest:
		case b.moved:
			events = append(events, t.event(group, b))
			*b = burst{} // reset the rate limit for follow-up events
		case owed <= (saved-1)*refillEvery:
			events = append(events, t.event(group, b))
			*b = burst{paid: now.Add(owed + refillEvery)}
		}
	}
	return events
}

func (t *Tape) event(group string, b *burst) fleet.Event {
	slices.SortStableFunc(b.marks, func(x, y fleet.TraceEvent) int { return x.At.Compare(y.At) })
	if b.dropped > 0 {
		b.marks = slices.Insert(b.marks, 0, fleet.TraceEvent{At: b.marks[0].At, Word: fleet.MarkDropped, Count: b.dropped})
	}
	e := replay.EventOf(group, t.node, b.marks)
	e.At = b.first
	return e
}

// Only discards the state of instances that are not listed.
func (t *Tape) Only(instances []fleet.InstanceGoal) {
	gone := func(id fleet.InstanceID) bool {
		return !slices.ContainsFunc(instances, func(g fleet.InstanceGoal) bool { return g.ID == id })
	}
	maps.DeleteFunc(t.servers, func(id fleet.InstanceID, _ *server) bool { return gone(id) })
	maps.DeleteFunc(t.sentinels, func(id fleet.InstanceID, _ *sentinel) bool { return gone(id) })
}

// name returns the name used in marks for the instance at addr, or the address if the goal does not
// list it.
func name(g *fleet.InstanceGoal, addr fleet.Addr) string {
	if g.Cluster != nil {
		for _, seat := range g.Cluster.Members() {
			if seat.Addr() == addr || seat.Hostname == addr.Host && seat.Port == addr.Port {
				return seat.Name()
			}
		}
	}
	addr = fleet.Unalias(g.Servers, addr)
	node := ""
	for _, m := range slices.Concat(g.Servers, g.Sentinels) {
		if m.Addr == addr {
			node = m.Node
		}
	}
	return cmp.Or(node, addr.String())
}
