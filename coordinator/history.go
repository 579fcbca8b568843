package coordinator

import (
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// keepEvents, keepTraces and keepReads limit ordinary events, trace events and audited reads separately.
	keepEvents, keepTraces, keepReads = 300, 300, 100
	// The newest recentTraces trace events are always kept, since their failover may not be recorded
	// yet.
	recentTraces = 100
	// Trace events within failoverWindow of a failover, or of a group going down, are pruned last.
	failoverWindow = 2 * time.Minute
)

// history caches events by key. Events are immutable.
type history map[string]fleet.Event

// expiredKeys returns the keys of the oldest events beyond the limits. Trace events unrelated to a
// failover go first, so that a flapping sentinel cannot evict a replay.
func (known *history) expiredKeys(keys fleet.Keys, entries []consul.Entry) []string {
	var own, traceEvents, reads []string
	now, moved := history{}, map[string][]time.Time{}
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Key, keys.Events()) {
			continue
		}
		e, read := (*known)[entry.Key]
		if !read {
			whole, _ := records.Decode[fleet.Event](entry.Key, entry.Value) // an unreadable event ages out normally
			e = fleet.Event{At: whole.At, Group: whole.Group, Kind: whole.Kind, Outage: whole.Outage, Audit: whole.Audit}
		}
		now[entry.Key] = e
		if e.IsAuditedRead() {
			reads = append(reads, entry.Key)
			continue
		}
		if e.IsTraceOnly() {
			traceEvents = append(traceEvents, entry.Key)
			continue
		}
		if own = append(own, entry.Key); e.Kind == fleet.EventFailover || e.Outage == fleet.OutageDown {
			moved[e.Group] = append(moved[e.Group], e.At)
		}
	}
	*known = now
	own = append(own[:max(0, len(own)-keepEvents)], reads[:max(0, len(reads)-keepReads)]...)
	if len(traceEvents) <= keepTraces {
		return own
	}
	var idle, nearFailover []string
	for _, key := range traceEvents[:len(traceEvents)-recentTraces] {
		if e := now[key]; slices.ContainsFunc(moved[e.Group], func(at time.Time) bool { return at.Sub(e.At).Abs() < failoverWindow }) {
			nearFailover = append(nearFailover, key)
		} else {
			idle = append(idle, key)
		}
	}
	return append(own, append(idle, nearFailover...)[:len(traceEvents)-keepTraces]...)
}
