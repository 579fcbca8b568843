package coordinator

import (
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
)

const (
	// keepEvents bounds the history, and keepChatter, apart from it, the events of marks.
	keepEvents, keepChatter = 300, 300
	// newChatter are the newest of those: they may be of a failover that nobody has told of yet.
	newChatter = 100
	// aroundMove is how far from a failover its marks are kept before others.
	aroundMove = 2 * time.Minute
)

// history are the events that were read, by key: an event never changes.
type history map[string]fleet.Event

// surplus gives the keys of the events above the bounds: the oldest, and of marks first those that belong to no failover,
// so that a sentinel that flaps for hours takes no replay away.
func (known *history) surplus(keys fleet.Keys, entries []consul.Entry) []string {
	var own, chatter []string
	now, moved := history{}, map[string][]time.Time{}
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Key, keys.Events()) {
			continue
		}
		e, read := (*known)[entry.Key]
		if !read {
			whole, _ := records.Decode[fleet.Event](entry.Key, entry.Value) // one that cannot be read goes in its turn
			e = fleet.Event{At: whole.At, Group: whole.Group, Kind: whole.Kind}
		}
		if now[entry.Key] = e; e.Chatter() {
			chatter = append(chatter, entry.Key)
			continue
		}
		if own = append(own, entry.Key); e.Kind == fleet.EventFailover {
			moved[e.Group] = append(moved[e.Group], e.At)
		}
	}
	*known = now
	own = own[:max(0, len(own)-keepEvents)]
	if len(chatter) <= keepChatter {
		return own
	}
	var idle, telling []string
	for _, key := range chatter[:len(chatter)-newChatter] {
		if e := now[key]; slices.ContainsFunc(moved[e.Group], func(at time.Time) bool { return at.Sub(e.At).Abs() < aroundMove }) {
			telling = append(telling, key)
		} else {
			idle = append(idle, key)
		}
	}
	return append(own, append(idle, telling...)[:len(chatter)-keepChatter]...)
}
