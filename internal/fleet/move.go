package fleet

import (
	"fmt"
	"strings"
	"time"
)

// plannedBy is how the event of a planned failover begins; the verb follows.
const plannedBy = "a planned failover was asked for"

// PlannedFailover is the event that a verb leaves before it has a master moved. The
// agent beside the new master takes from it why that is one.
func PlannedFailover(at time.Time, who, verb, group, from string) Event {
	return Event{At: at, Who: who, Group: group, Node: from, What: plannedBy, Why: verb + ", by " + who}
}

// Planned: the event is a PlannedFailover of this group from this node.
func (e *Event) Planned(group, from string) bool {
	return e.Group == group && e.Node == from && strings.HasPrefix(e.What, plannedBy)
}

// Moved is the text of the one event that tells of a master's move.
func Moved(to, from string) string { return "master is " + to + ", was " + from }

// PreferredPriority is the replica-priority of a server that a planned failover has to lead to.
const PreferredPriority = 1

// Move is where a master went: from node to node, or in a cluster's shard from instance to instance, as in n1:6380.
type Move struct {
	// From is empty where it is not known.
	From  string `json:"from,omitempty"`
	To    string `json:"to"`
	Shard int    `json:"shard,omitempty"`
}

// Event is the one that tells of the move.
func (m Move) Event(group, why string) Event {
	what := Moved(m.To, m.From)
	if m.Shard > 0 {
		what = fmt.Sprintf("%s is the master of shard %d now", m.To, m.Shard)
	}
	return Event{Group: group, What: what, Why: why, Kind: EventFailover, Move: &m}
}
