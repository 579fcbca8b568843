package coordinator

import (
	"cmp"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// byArrival returns the events in Consul index order. In ID order, an event from a node with a slow
// clock could be pruned before any notification was sent.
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
