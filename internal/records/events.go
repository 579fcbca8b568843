package records

import (
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Events are those among the entries that name a group, or all where the name is empty, by id. They come
// from the fleet's history or from that in the group's folder. One that cannot be read is left out: the
// history is for people, and the rest of it still counts.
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
