package trace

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

// Buffer buffers one node's marks. It is not safe for concurrent use.
type Buffer struct {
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

// NewBuffer returns an empty Buffer for node.
func NewBuffer(node string) *Buffer {
	return &Buffer{node: node, bursts: map[string]*burst{}, servers: map[fleet.InstanceID]*server{}, sentinels: map[fleet.InstanceID]*sentinel{}}
}

// Add buffers marks, which may predate now. It ignores groups that are still bootstrapping.
func (bu *Buffer) Add(g *fleet.InstanceGoal, now time.Time, marks ...fleet.TraceEvent) {
	if len(marks) == 0 || g.Seed != nil {
		return
	}
	b := bu.bursts[g.Group]
	if b == nil {
		b = &burst{}
		bu.bursts[g.Group] = b
	}
	b.last = now
	if len(b.marks) == 0 {
		b.first = now
	}
	for _, e := range marks {
		b.moved = b.moved || e.Word == "+switch-master" || e.Word == fleet.MarkPromoted
		b.add(e)
	}
	if over := len(b.marks) - maxMarks; over > 0 {
		b.marks, b.dropped = slices.Delete(b.marks, 0, over), b.dropped+over
	}
}

// add appends e, keeping only the last two of a repeated mark.
func (b *burst) add(e fleet.TraceEvent) {
	var same []int
	for i, before := range b.marks {
		if before.Word == e.Word && before.Of == e.Of && before.To == e.To && before.Role == e.Role && before.Epoch == e.Epoch {
			same = append(same, i)
		}
	}
	if len(same) > 1 {
		b.marks, b.dropped = slices.Delete(b.marks, same[0], same[0]+1), b.dropped+1
	}
	b.marks = append(b.marks, e)
}

// Due returns an event for each finished burst that the rate limit allows.
func (bu *Buffer) Due(now time.Time) (events []fleet.Event) {
	for _, group := range slices.Sorted(maps.Keys(bu.bursts)) {
		b := bu.bursts[group]
		owed := max(0, b.paid.Sub(now))
		switch {
		case len(b.marks) == 0 && owed == 0:
			delete(bu.bursts, group)
		case len(b.marks) == 0, now.Sub(b.last) < quiet && now.Sub(b.first) < longest:
		case b.moved:
			events = append(events, bu.event(group, b))
			*b = burst{} // reset the rate limit for follow-up events
		case owed <= (saved-1)*refillEvery:
			events = append(events, bu.event(group, b))
			*b = burst{paid: now.Add(owed + refillEvery)}
		}
	}
	return events
}

func (bu *Buffer) event(group string, b *burst) fleet.Event {
	slices.SortStableFunc(b.marks, func(x, y fleet.TraceEvent) int { return x.At.Compare(y.At) })
	if b.dropped > 0 {
		b.marks = slices.Insert(b.marks, 0, fleet.TraceEvent{At: b.marks[0].At, Word: fleet.MarkDropped, Count: b.dropped})
	}
	e := replay.EventOf(group, bu.node, b.marks)
	e.At = b.first
	return e
}

// Only discards the state of instances that are not listed.
func (bu *Buffer) Only(instances []fleet.InstanceGoal) {
	gone := func(id fleet.InstanceID) bool {
		return !slices.ContainsFunc(instances, func(g fleet.InstanceGoal) bool { return g.ID == id })
	}
	maps.DeleteFunc(bu.servers, func(id fleet.InstanceID, _ *server) bool { return gone(id) })
	maps.DeleteFunc(bu.sentinels, func(id fleet.InstanceID, _ *sentinel) bool { return gone(id) })
}

// name returns the name used in marks for the instance at addr, or the address if the goal does not
// list it.
func name(g *fleet.InstanceGoal, addr fleet.Addr) string {
	if g.Cluster != nil {
		for _, member := range g.Cluster.Members() {
			if member.Addr() == addr || member.Hostname == addr.Host && member.Port == addr.Port {
				return member.Name()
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
