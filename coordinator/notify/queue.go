package notify

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// progress is how far a receiver has come. It is the record in Consul.
type progress struct {
	// Index: each event that Consul made up to this index is done with. Last is the last one that is, by its
	// id: one transaction can make several, and an index means nothing after a restore.
	Index uint64 `json:"index"`
	Last  string `json:"last,omitempty"`
	// Dropped is how many it did not get, and has not been told so.
	Dropped int `json:"dropped,omitempty"`
}

// queue is what waits for one receiver. No method waits for anything.
type queue struct {
	fleet  string
	wants  func(fleet.Event) bool
	limits *limits
	// filled and moved wake the sender, and who notes the progress.
	filled, moved chan struct{}

	mu      sync.Mutex
	waiting []message
	bytes   int
	// newest is the index up to which the history was seen.
	newest uint64
	last   string
	// dropped are those that it is yet to be told of. unheard: it refused that notice, so an event comes before the next.
	dropped int
	unheard bool
	// due chooses among the first events that are added, which are the whole history.
	due func(m message, now time.Time) bool
	// elsewhere is the last one that a sender is known to be done with. It may be yet to come here.
	elsewhere progress
	sending   bool
	counts    count
}

// resume has it go on after what a sender has noted, in a record that Consul wrote at the index written.
func (q *queue) resume(p progress, written uint64) {
	if p.Index > written { // it is an index of the Consul before a restore, so all that is there may be newer
		p.Index = 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.due = func(m message, _ time.Time) bool { return m.index > p.Index }
	q.elsewhere, q.last, q.dropped = p, p.Last, p.Dropped
}

// begin is for a new receiver. It gets no history, but what happened while Consul was first asked.
func (q *queue) begin(began time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.due = func(m message, now time.Time) bool {
		return m.Kind != kindDropped && !m.At.Before(began) && !m.At.After(now)
	}
}

// add takes the fresh events of one list of the history, and drops the oldest above its bounds.
func (q *queue) add(fresh []message, newest uint64, now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(fresh) > 0 { // what a restore has taken out of Consul still goes first, and has no higher index than what follows
		for i := len(q.waiting) - 1; i >= 0 && q.waiting[i].index > fresh[0].index; i-- {
			q.waiting[i].index = fresh[0].index
		}
	}
	for _, m := range fresh {
		if (m.Kind == kindDropped || q.wants(m.Event)) && (q.due == nil || q.due(m, now)) {
			q.waiting, q.bytes = append(q.waiting, m), q.bytes+len(m.record)
		}
	}
	q.newest, q.due = newest, nil
	q.catchUp()
	for len(q.waiting) > q.limits.events || q.bytes > q.limits.bytes {
		q.remove(1)
		q.drop()
	}
	nudge(q.filled)
	nudge(q.moved)
}

// follow takes what the sender has noted.
func (q *queue) follow(p progress) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.sending {
		q.elsewhere, q.dropped = p, max(q.dropped, p.Dropped)
		q.catchUp()
	}
}

// catchUp goes by the id alone: at worst that finds nothing, and an event is sent twice.
func (q *queue) catchUp() {
	i := slices.IndexFunc(q.waiting, func(m message) bool { return m.ID == q.elsewhere.Last })
	if i >= 0 {
		q.remove(i + 1)
	}
	if !q.sending && q.last == q.elsewhere.Last {
		q.dropped = q.elsewhere.Dropped
	}
}

func (q *queue) remove(n int) {
	for _, m := range q.waiting[:n] {
		q.last, q.bytes = m.ID, q.bytes-len(m.record)
	}
	clear(q.waiting[:n])
	q.waiting = q.waiting[n:]
}

func (q *queue) drop() {
	if q.dropped++; q.sending {
		q.counts.dropped++
	}
}

// send says whether this coordinator is the one that sends.
func (q *queue) send(sending bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.sending, q.elsewhere.Dropped = sending, q.dropped
}

// next is what is to be sent now; it stays until done is called.
func (q *queue) next(now time.Time) (message, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.dropped > 0 && !q.unheard:
		what := fmt.Sprintf("%d events were dropped", q.dropped)
		if q.dropped == 1 {
			what = "1 event was dropped"
		}
		return message{ID: "dropped-" + q.last, Fleet: q.fleet, Dropped: q.dropped, Event: fleet.Event{At: now, Who: "redfleet", Kind: kindDropped,
			What: what, Why: "this receiver refused, or more came than can wait for it; `redfleet events` has the newest"}}, true
	case len(q.waiting) > 0:
		return q.waiting[0], true
	}
	return message{}, false
}

// done ends with what next gave: the receiver has taken it, or never will.
func (q *queue) done(m message, taken bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	defer nudge(q.moved)
	if q.unheard = m.Dropped > 0 && !taken; taken {
		q.counts.sent++
	}
	switch {
	case m.Dropped == 0 && len(q.waiting) > 0 && q.waiting[0].ID == m.ID:
		if q.remove(1); !taken {
			q.drop()
		}
	case taken: // a notice, or an event that was pushed out while it was on its way
		q.dropped = max(0, q.dropped-max(1, m.Dropped))
	}
}

func (q *queue) failed() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.counts.failed++
}

func (q *queue) progress() progress {
	q.mu.Lock()
	defer q.mu.Unlock()
	p := progress{Index: q.newest, Last: q.last, Dropped: q.dropped}
	if len(q.waiting) > 0 {
		p.Index = min(p.Index, max(q.waiting[0].index, 1)-1)
	}
	return p
}

func (q *queue) count() count {
	q.mu.Lock()
	defer q.mu.Unlock()
	c := q.counts
	if c.sending = q.sending; q.sending {
		c.waiting = len(q.waiting)
	}
	return c
}
