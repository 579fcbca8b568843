package fleet

import (
	"fmt"
	"time"
)

// PlannedFailover returns the event that a command records before a switchover. The new master's
// agent uses it to explain the promotion.
func PlannedFailover(at time.Time, who, verb, group, from string) Event {
	return Event{At: at, Who: who, Group: group, Node: from, What: plannedBy, Code: CodeSwitchoverRequested,
		Why: verb + ", by " + who}
}

// Planned reports whether e is a PlannedFailover of group from the given node.
func (e *Event) Planned(group, from string) bool {
	return e.Group == group && e.Node == from && e.WhatCode() == CodeSwitchoverRequested
}

// MasterChangeText returns the event text for a change of master.
func MasterChangeText(to, from string) string { return "master is " + to + ", was " + from }

// PreferredPriority is the replica-priority of a switchover's target.
const PreferredPriority = 1

// Move is a change of master between nodes, or between a shard's instances (named as in n1:6380).
type Move struct {
	// From is the old master, if known. To is the new master. Shard is set in a cluster.
	From  string `json:"from,omitempty"`
	To    string `json:"to"`
	Shard int    `json:"shard,omitempty"`
}

// Event returns the event that records m.
func (m Move) Event(group, why string) Event {
	what := MasterChangeText(m.To, m.From)
	if m.Shard > 0 {
		what = fmt.Sprintf("%s is the master of shard %d now", m.To, m.Shard)
	}
	return Event{Group: group, What: what, Why: why, Kind: EventFailover, Move: &m}
}
