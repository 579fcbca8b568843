package coordinator

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// agentTells is how long to wait for the new master's agent to record a failover and its cause.
// Offline and older agents never do.
const agentTells = 10 * time.Second

// moves tracks the last known masters and the failovers that no agent has recorded.
type moves struct {
	master map[string]string
	untold map[string]fleet.Event
}

// note records a group's current masters. A group without a master keeps the last one, and a
// forming group is reset.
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
		case forms || s.Leaves || s.Slots.Count() == 0: // the shard number may be reused
			delete(m.master, key)
		case s.Master != nil:
			m.see(key, a.Name, s.Master.Node, fleet.Move{To: fleet.Seat{Node: s.Master.Node, Port: s.Master.Addr.Port}.Name(), Shard: s.Shard}, now)
		}
	}
}

// see records a group's or shard's master and queues an event if it changed.
func (m *moves) see(key, group, node string, move fleet.Move, now time.Time) {
	move.From, m.master[key] = m.master[key], move.To
	if move.From == "" || move.From == move.To {
		return
	}
	who := "reported by the servers and sentinels"
	if move.Shard > 0 {
		who = "reported by the servers"
	}
	e := move.Event(group, who+"; the agent on "+node+" gave no cause")
	e.At, e.Node = now, node
	m.untold[key] = e
}

// due returns the failover events that no agent recorded in time.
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

// told reports whether entries has the same failover event within a minute of move.
func told(keys fleet.Keys, entries []consul.Entry, move fleet.Event) bool {
	return slices.ContainsFunc(entries, func(entry consul.Entry) bool {
		if !strings.HasPrefix(entry.Key, keys.Events()) {
			return false
		}
		e, err := records.Decode[fleet.Event](entry.Key, entry.Value)
		m, moved := e.MasterChange()
		// An agent does not always know the previous master of a shard.
		same := moved && m.To == move.Move.To && m.Shard == move.Move.Shard && (m.Shard > 0 || m.From == move.Move.From)
		return err == nil && same && e.Group == move.Group && e.At.Sub(move.At).Abs() < time.Minute
	})
}
