package notify

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

// progress is a receiver's position, as stored in Consul.
type progress struct {
	// All events up to Index are processed. Last is the ID of the latest, since events can share an
	// index and a restore invalidates indexes.
	Index uint64 `json:"index"`
	Last  string `json:"last,omitempty"`
	// Dropped counts lost events not yet reported to the receiver.
	Dropped int `json:"dropped,omitempty"`
}

// queue holds one receiver's pending events. Its methods do not block.
type queue struct {
	fleet  string
	wants  func(fleet.Event) bool
	limits *limits
	// filled wakes the sender, and moved the progress writer.
	filled, moved chan struct{}

	mu      sync.Mutex
	waiting []message
	bytes   int
	// newest is the index up to which the history was seen.
	newest uint64
	last   string
	// dropped counts unreported lost events. unheard is set if the drop notice was rejected; an
	// event is then sent before the next notice.
	dropped    int
	unreported bool
	// due filters the first batch, which is the entire history.
	due func(m message, now time.Time) bool
	// elsewhere is another sender's last known progress, possibly ahead of this queue.
	elsewhere progress
	sending   bool
	counts    count
}

// resume continues from p, which was stored at the Consul index written.
func (q *queue) resume(p progress, written uint64) {
	if p.Index > written { // the index predates a restore, so any event may be newer
		p.Index = 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.due = func(m message, _ time.Time) bool { return m.index > p.Index }
	q.elsewhere, q.last, q.dropped = p, p.Last, p.Dropped
}

// begin initializes a new receiver, which gets only the events since began.
func (q *queue) begin(began time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.due = func(m message, now time.Time) bool {
		return m.Kind != kindDropped && !m.At.Before(began) && !m.At.After(now)
	}
}

// add enqueues new events and drops the oldest if the queue is full.
func (q *queue) add(fresh []message, newest uint64, now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(fresh) > 0 { // keep indexes ascending after a Consul restore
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
	wakeup.Send(q.filled)
	wakeup.Send(q.moved)
}

// applyProgress applies the active sender's progress.
func (q *queue) applyProgress(p progress) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.sending {
		q.elsewhere, q.dropped = p, max(q.dropped, p.Dropped)
		q.catchUp()
	}
}

// catchUp removes events that another sender delivered. It matches only by ID, so at worst an event
// is sent twice.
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

// setSending sets whether this coordinator is the active sender.
func (q *queue) setSending(sending bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.sending, q.elsewhere.Dropped = sending, q.dropped
}

// next returns the message to send. It stays queued until done is called.
func (q *queue) next(now time.Time) (message, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.dropped > 0 && !q.unreported:
		what := fmt.Sprintf("%d events were dropped", q.dropped)
		if q.dropped == 1 {
			what = "1 event was dropped"
		}
		return message{ID: "dropped-" + q.last, Fleet: q.fleet, Dropped: q.dropped, Event: fleet.Event{At: now, Who: "redfleet", Kind: kindDropped, Severity: fleet.SeverityWarning,
			What: what, Why: "rejected by this receiver, or its queue was full; see `redfleet events` for recent events"}}, true
	case len(q.waiting) > 0:
		return q.waiting[0], true
	}
	return message{}, false
}

// done records that m was accepted (taken) or permanently rejected.
func (q *queue) done(m message, taken bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	defer wakeup.Send(q.moved)
	q.unreported = m.Dropped > 0 && !taken
	if taken {
		q.counts.sent++
	}
	switch {
	case m.Dropped == 0 && len(q.waiting) > 0 && q.waiting[0].ID == m.ID:
		if q.remove(1); !taken {
			q.drop()
		}
	case taken: // a drop notice, or an event evicted while in flight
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
	c.sending = q.sending
	if q.sending {
		c.waiting = len(q.waiting)
	}
	return c
}
