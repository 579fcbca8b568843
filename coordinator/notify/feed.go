package notify

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
)

const (
	// fullHistory is how many events the history has before one is removed.
	fullHistory = 300
	// remembered is how many ids are known again where a restore of Consul brings their events back.
	remembered = 5_000
)

// feed makes one stream of the lists of the history. Its order is Consul's, which all coordinators see alike:
// an id has the time of the machine that made it.
type feed struct {
	fleet string
	// seen has the number of the last list that had each key.
	seen  map[string]int
	lists int
	// some: a list had an event that counts towards a full history.
	some bool
}

// read gives the events that no earlier list had, and the index of the newest one in this list.
func (f *feed) read(entries []consul.Entry, now time.Time) (fresh []message, newest uint64) {
	if f.lists++; f.seen == nil {
		f.seen = map[string]int{}
	}
	var own []uint64 // marks are bounded apart
	joins := false
	for _, entry := range entries {
		newest = max(newest, entry.CreateIndex)
		known := f.seen[entry.Key] != 0
		f.seen[entry.Key] = f.lists
		if known && joins {
			continue
		}
		e, err := records.Decode[fleet.Event](entry.Key, entry.Value)
		switch {
		case err != nil || e.What == "": // as in `redfleet events`
		case known:
			joins = !e.Chatter()
		default:
			fresh = append(fresh, message{ID: fleet.Base(entry.Key), Fleet: f.fleet, Event: e, record: entry.Value, index: entry.CreateIndex})
			if !e.Chatter() {
				own = append(own, entry.CreateIndex)
			}
		}
	}
	if !joins && len(own) >= fullHistory && (f.some || f.lists == 1) {
		fresh = append(fresh, missed(f.fleet, slices.Min(own)-1, now))
	}
	f.some = f.some || len(own) > 0
	slices.SortStableFunc(fresh, func(a, b message) int { return cmp.Compare(a.index, b.index) })
	f.forget()
	return fresh, newest
}

// forget keeps the newer half of the keys where there are too many, and all of the last list.
func (f *feed) forget() {
	if len(f.seen) <= 2*remembered {
		return
	}
	lists := make([]int, 0, len(f.seen))
	for _, list := range f.seen {
		lists = append(lists, list)
	}
	slices.Sort(lists)
	for key, list := range f.seen {
		if list < lists[len(lists)-remembered] {
			delete(f.seen, key)
		}
	}
}

// missed stands for what the history may have let go of before anybody here saw it.
func missed(name string, index uint64, now time.Time) message {
	return message{ID: fmt.Sprintf("missed-%d", index), Fleet: name, index: index, Event: fleet.Event{At: now, Who: "redfleet", Kind: kindDropped,
		What: "events may have been missed here", Why: fmt.Sprintf("the history keeps %d, and at least as many came while this coordinator did not see it", fullHistory)}}
}
