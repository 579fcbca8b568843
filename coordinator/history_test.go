package coordinator

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestChatterHasItsOwnBound checks that a flapping sentinel evicts neither redfleet's own events
// nor the trace of a past or ongoing failover.
func TestChatterHasItsOwnBound(t *testing.T) {
	t.Parallel()
	now, keys := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), fleet.KeysOf("shop")
	var h history
	var entries []consul.Entry
	n := 0
	add := func(group string, kind fleet.EventKind) string {
		b, err := records.Encode(fleet.Event{At: now, Group: group, Kind: kind})
		errtest.Must(t, err)
		n++
		entries = append(entries, consul.Entry{Key: keys.Event(fmt.Sprintf("%05d", n)), Value: b})
		for _, old := range h.expiredKeys(keys, entries) {
			entries = slices.DeleteFunc(entries, func(e consul.Entry) bool { return e.Key == old })
		}
		return keys.Event(fmt.Sprintf("%05d", n))
	}
	has := func(key string) bool {
		return slices.ContainsFunc(entries, func(e consul.Entry) bool { return e.Key == key })
	}
	kept := []string{add("a", ""), add("a", fleet.EventSentinel), add("a", fleet.EventTrace), add("a", fleet.EventFailover)}
	for range 3 * keepTraces {
		now = now.Add(time.Minute)
		add("b", fleet.EventSentinel)
	}
	if len(entries) != keepTraces+2 || slices.ContainsFunc(kept, func(key string) bool { return !has(key) }) {
		t.Errorf("%d events, the first of them %v", len(entries), entries[:4])
	}
	for range keepEvents {
		add("c", fleet.EventFailover)
		add("c", fleet.EventSentinel)
	}
	if begins := add("d", fleet.EventSentinel); len(entries) != keepEvents+keepTraces || has(kept[0]) || !has(begins) {
		t.Errorf("%d events; the oldest is there: %t, the newest: %t", len(entries), has(kept[0]), has(begins))
	}
}

// TestAuditedReadsHaveTheirOwnBound checks that a script that reads in a loop evicts no other event.
func TestAuditedReadsHaveTheirOwnBound(t *testing.T) {
	t.Parallel()
	keys := fleet.KeysOf("shop")
	var entries []consul.Entry
	for i := range keepEvents + keepReads + 1 {
		value, err := records.Encode(fleet.Audit{Read: i >= keepEvents}.Event())
		errtest.Must(t, err)
		entries = append(entries, consul.Entry{Key: keys.Event(fmt.Sprintf("%05d", i)), Value: value})
	}
	if got := new(history).expiredKeys(keys, entries); !slices.Equal(got, []string{entries[keepEvents].Key}) {
		t.Errorf("expired %q, want only the oldest read", got)
	}
}
