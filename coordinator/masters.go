package coordinator

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/replay"
)

// agentEventTimeout is how long to wait for the new master's agent to record a failover and its cause.
// An offline agent never does.
const agentEventTimeout = 10 * time.Second

// masterTracker tracks the last known masters and the failovers that no agent has recorded.
type masterTracker struct {
	master     map[string]string
	unrecorded map[string]fleet.Event
}

// observeGroup records a group's current masters. A group without a master keeps the last one, and a
// forming group is reset.
func (m *masterTracker) observeGroup(a fleet.Assessment, forms bool, now time.Time) {
	if forms {
		delete(m.master, a.Name)
	}
	if !forms && a.Master != nil && len(a.Shards) == 0 {
		m.observeMaster(a.Name, a.Name, a.Master.Node, fleet.Move{To: a.Master.Node}, now)
	}
	for _, s := range a.Shards {
		key := fmt.Sprintf("%s/%d", a.Name, s.Shard)
		switch {
		case forms || s.Leaves || s.Slots.Count() == 0: // the shard number may be reused
			delete(m.master, key)
		case s.Master != nil:
			m.observeMaster(key, a.Name, s.Master.Node, fleet.Move{To: fleet.ShardMember{Node: s.Master.Node, Port: s.Master.Addr.Port}.Name(), Shard: s.Shard}, now)
		}
	}
}

// observeMaster records a group's or shard's master and queues an event if it changed.
func (m *masterTracker) observeMaster(key, group, node string, move fleet.Move, now time.Time) {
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
	m.unrecorded[key] = e
}

// dueEvents returns the failover events that no agent recorded in time.
func (m *masterTracker) dueEvents(keys fleet.Keys, entries []consul.Entry, now time.Time) []fleet.Event {
	var out []fleet.Event
	for _, key := range slices.Sorted(maps.Keys(m.unrecorded)) {
		switch e := m.unrecorded[key]; {
		case isRecorded(keys, entries, e):
			delete(m.unrecorded, key)
		case now.Sub(e.At) >= agentEventTimeout:
			delete(m.unrecorded, key)
			e.Severity = fleet.SeverityWarning
			if command, _ := replay.Cause(records.Events(keys, e.Group, entries), e); command != "" {
				e.Severity = fleet.SeverityInfo
			}
			out = append(out, e)
		}
	}
	return out
}

// isRecorded reports whether entries has an event for move. An equal move that another one has since reversed does not count.
func isRecorded(keys fleet.Keys, entries []consul.Entry, move fleet.Event) bool {
	recorded := false
	for _, f := range replay.List(records.Events(keys, move.Group, entries)) {
		// An agent does not always know the previous master of a shard.
		same := f.To == move.Move.To && (f.Shard > 0 || f.From == move.Move.From)
		switch {
		case f.Shard != move.Move.Shard || f.At.Sub(move.At).Abs() >= time.Minute:
		case same:
			recorded = true
		case f.At.Before(move.At):
			recorded = false
		}
	}
	return recorded
}
