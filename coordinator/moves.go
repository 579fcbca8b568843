package coordinator

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
)

// agentTells is how long the agent beside a new master may take to tell of its move,
// with the reason. One that is gone, or of an older release, does not.
const agentTells = 10 * time.Second

// moves are the masters as they were last known, and the moves that no agent has told.
type moves struct {
	master map[string]string
	untold map[string]fleet.Event
}

// note takes who is master of a group now; a group without one keeps the last, and one that forms
// begins anew.
func (m *moves) note(a fleet.Assessment, forms bool, now time.Time) {
	if forms {
		delete(m.master, a.Name)
	}
	if !forms && a.Master != nil && len(a.Shards) == 0 {
		m.see(a.Name, a.Name, a.Master.Node, fleet.Move{To: a.Master.Node}, now)
	}
	for _, s := range a.Shards {
		key := fmt.Sprintf("%s/%d", a.Name, s.Shard)
		switch {
		case forms || s.Leaves || s.Slots.Count() == 0: // its number may be another shard's later
			delete(m.master, key)
		case s.Master != nil:
			m.see(key, a.Name, s.Master.Node, fleet.Move{To: fleet.Seat{Node: s.Master.Node, Port: s.Master.Addr.Port}.Name(), Shard: s.Shard}, now)
		}
	}
}

// see takes the master of a group or a shard.
func (m *moves) see(key, group, node string, move fleet.Move, now time.Time) {
	move.From, m.master[key] = m.master[key], move.To
	if move.From == "" || move.From == move.To {
		return
	}
	who := "the servers and sentinels"
	if move.Shard > 0 {
		who = "the servers"
	}
	e := move.Event(group, who+" say so; the agent of "+node+" did not tell why")
	e.At, e.Node = now, node
	m.untold[key] = e
}

// due are the moves that nobody else is going to tell.
func (m *moves) due(keys fleet.Keys, entries []consul.Entry, now time.Time) []fleet.Event {
	var out []fleet.Event
	for _, key := range slices.Sorted(maps.Keys(m.untold)) {
		switch e := m.untold[key]; {
		case told(keys, entries, e):
			delete(m.untold, key)
		case now.Sub(e.At) >= agentTells:
			delete(m.untold, key)
			out = append(out, e)
		}
	}
	return out
}

// told: the history has the same move, of about the same time.
func told(keys fleet.Keys, entries []consul.Entry, move fleet.Event) bool {
	return slices.ContainsFunc(entries, func(entry consul.Entry) bool {
		if !strings.HasPrefix(entry.Key, keys.Events()) {
			return false
		}
		e, err := records.Decode[fleet.Event](entry.Key, entry.Value)
		return err == nil && e.Group == move.Group && e.What == move.What && e.At.Sub(move.At).Abs() < time.Minute
	})
}
