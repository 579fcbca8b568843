package records

import (
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Events returns the events in entries that concern group, or all if group is empty, keyed by ID.
// It accepts fleet-wide and per-group history. Unreadable events are skipped, since history is only
// informational.
func Events(keys fleet.Keys, group string, entries []consul.Entry) map[string]fleet.Event {
	out := map[string]fleet.Event{}
	for _, entry := range entries {
		switch {
		case entry.Key == keys.History(group):
			filed, _ := Decode[fleet.History](entry.Key, entry.Value)
			maps.Copy(out, filed.Events)
		case strings.HasPrefix(entry.Key, keys.Events()):
			e, err := Decode[fleet.Event](entry.Key, entry.Value)
			if err == nil && e.Kind != fleet.EventAudit && (group == "" || slices.Contains(e.Groups(), group)) {
				out[fleet.Base(entry.Key)] = e
			}
		}
	}
	return out
}
