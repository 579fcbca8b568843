package notify

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// historyCapacity is the capacity of the event history.
	historyCapacity = 300
	// maxRememberedIDs is how many IDs are kept for deduplication after a Consul restore.
	maxRememberedIDs = 5_000
)

// feed turns successive listings of the history into a stream. It orders events by Consul index,
// because IDs depend on the writer's clock.
type feed struct {
	fleet string
	// seen maps each key to the last listing that contained it.
	seen  map[string]int
	lists int
	// some is set once a non-trace event has been seen.
	some bool
}

// read returns the unseen events and the newest index in entries.
func (f *feed) read(entries []consul.Entry, now time.Time) (fresh []message, newest uint64) {
	if f.lists++; f.seen == nil {
		f.seen = map[string]int{}
	}
	var own []uint64 // excludes trace events and audited reads, which have their own limits
	joins := false
	for _, entry := range entries {
		newest = max(newest, entry.CreateIndex)
		known := f.seen[entry.Key] != 0
		f.seen[entry.Key] = f.lists
		if known && joins {
			continue
		}
		e, err := records.Decode[fleet.Event](entry.Key, entry.Value)
		ordinary := !e.IsTraceOnly() && !e.IsAuditedRead()
		switch {
		case err != nil || e.What == "": // as in `redfleet events`
		case known:
			joins = ordinary
		default:
			fresh = append(fresh, message{ID: fleet.Base(entry.Key), Fleet: f.fleet, Event: e, record: entry.Value, index: entry.CreateIndex})
			if ordinary {
				own = append(own, entry.CreateIndex)
			}
		}
	}
	if !joins && len(own) >= historyCapacity && (f.some || f.lists == 1) {
		fresh = append(fresh, missedNotice(f.fleet, slices.Min(own)-1, now))
	}
	f.some = f.some || len(own) > 0
	slices.SortStableFunc(fresh, func(a, b message) int { return cmp.Compare(a.index, b.index) })
	f.forget()
	return fresh, newest
}

// forget halves seen once it is too large, always keeping the last listing.
func (f *feed) forget() {
	if len(f.seen) <= 2*maxRememberedIDs {
		return
	}
	lists := slices.Sorted(maps.Values(f.seen))
	for key, list := range f.seen {
		if list < lists[len(lists)-maxRememberedIDs] {
			delete(f.seen, key)
		}
	}
}

// missedNotice returns a notice that events may have been evicted unseen.
func missedNotice(name string, index uint64, now time.Time) message {
	return message{ID: fmt.Sprintf("missed-%d", index), Fleet: name, index: index, Event: fleet.Event{At: now, Who: "redfleet", Kind: kindDropped, Severity: fleet.SeverityWarning,
		What: "events may have been missed", Why: fmt.Sprintf("the history keeps %d events, and at least that many occurred since "+
			"this coordinator last read it", historyCapacity)}}
}
