package coordinator

import (
	"cmp"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// byArrival gives the events in the order in which Consul took them. By its id, one from a machine whose
// clock is behind could be the oldest at once, and be removed before anybody was told of it.
func byArrival(keys fleet.Keys, entries []consul.Entry) (events []consul.Entry) {
	folder := keys.Events()
	for _, e := range entries {
		if strings.HasPrefix(e.Key, folder) {
			events = append(events, e)
		}
	}
	slices.SortStableFunc(events, func(a, b consul.Entry) int { return cmp.Compare(a.Index, b.Index) })
	return events
}
