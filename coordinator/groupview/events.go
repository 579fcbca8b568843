package groupview

import (
	"strings"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// events caches decoded events by key. Events are immutable.
type events map[string]fleet.Event

// byGroup returns the events visible to each group, by group and ID.
func (known *events) byGroup(keys fleet.Keys, entries []consul.Entry) map[string]map[string]fleet.Event {
	now, out := events{}, map[string]map[string]fleet.Event{}
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Key, keys.Events()) {
			continue
		}
		e, read := (*known)[entry.Key]
		if !read {
			e, _ = records.Decode[fleet.Event](entry.Key, entry.Value) // an unreadable event has no groups
		}
		now[entry.Key] = e
		for _, group := range e.Groups() {
			visible, ok := e.VisibleTo(group)
			if !ok {
				continue
			}
			if out[group] == nil {
				out[group] = map[string]fleet.Event{}
			}
			out[group][fleet.Base(entry.Key)] = visible
		}
	}
	*known = now
	return out
}
