package newest

import (
	"maps"
	"slices"
	"time"
)

// sightings is how many sightings of a node are kept, one for each second. A copy that was in sync with that node has
// reached the oldest on disk, even after a power failure.
const sightings = 4

// Memory is what an agent has seen of its group. It is stored outside the data directory.
type Memory struct {
	// Key is as in PositionRecord.
	Key string `json:"key"`
	// Recorded is the last position in the node's PositionRecord. It reveals a wiped or rolled-back data directory.
	Recorded Position `json:"recorded,omitzero"`
	// Seen holds the last sightings of each other server's node, oldest first.
	Seen map[string][]Sighting `json:"seen,omitempty"`
	// Joined is set once the node has seen a running master, or its server has synced with one.
	Joined bool `json:"joined,omitempty"`
	// Upgraded lists the nodes whose agents have ever answered. The others may run an earlier release.
	Upgraded []string `json:"upgraded,omitempty"`
}

// See adds a sighting. Call it at most once a second for each node.
func (m *Memory) See(s Sighting) {
	s.Offset, s.Inexact, s.Growth = s.Written, false, Growth{}
	if !s.Known() { // pings alone must not cause a write to disk
		s.Position = Position{}
	}
	if m.Seen == nil {
		m.Seen = map[string][]Sighting{}
	}
	list := m.Seen[s.Node]
	if len(list) == 0 {
		list = make([]Sighting, sightings)
	}
	m.Seen[s.Node] = lastOf(append(slices.Clone(list), s), sightings)
}

// Answer returns the part of a node's answer that does not depend on its copy. If the copy has lost writes, it gives the
// latest sightings, because they then stand in for those writes.
func (m *Memory) Answer(node string, lostWrites bool) Answer {
	a := Answer{Node: node, Counts: m.Joined}
	for _, other := range slices.Sorted(maps.Keys(m.Seen)) {
		list := m.Seen[other]
		if lostWrites {
			list = lastOf(list, 1)
		}
		if len(list) > 0 && list[0].Known() {
			a.Remembers = append(a.Remembers, list[0])
		}
	}
	return a
}

// Stopped describes a server that is stopped, or has not synced since it started.
type Stopped struct {
	Node  string
	Files Files
	// Master is its role in its configuration.
	Master bool
	// Boot is the host's current boot ID.
	Boot string
	// Under is the node of the running master if the server was stopped as planned. That can be its own.
	Under string
	// ReplID is the last replication ID that the agent saw, for files without a record.
	ReplID string
	// Sentinels is the number of the group's sentinels.
	Sentinels int
	// EverySecond is set if its agent takes a sample each second even without writes.
	EverySecond bool
}

// AtRest returns the answer for a copy whose position comes from its files.
func AtRest(r PositionRecord, m Memory, s Stopped) Answer {
	p, intact := r.OnDisk(s.Files)
	p = r.markInexact(p, s.Files)
	interval := idleInterval
	if s.EverySecond {
		interval = time.Second
	}
	saved, fromSnapshot := r.finalSnapshot(s.Files, p)
	if fromSnapshot {
		p, s.Files.Tail = saved, ""
	} else if r.outgrownBy(s.Files, interval) {
		p.Stale, p.At = true, s.Files.Logged
	}
	rolledBack := m.Recorded.After(r.Last())
	a := m.Answer(s.Node, rolledBack || s.Files.AOF == AOF{} || !p.Known())
	a.Position, a.Data, a.Master, a.Polled = p, s.Files.Data, s.Master, p.Written
	a.History, a.Tail, a.Counts = r.History, s.Files.Tail, a.Counts && !rolledBack
	a.FromSnapshot = fromSnapshot
	if last := r.Last(); last.ReplID == p.ReplID {
		a.Polled = min(p.Written, last.Written)
	}
	if from := r.sampleFor(s.Files.AOF); s.Files.AOF != (AOF{}) && from.Offset <= p.Offset && !fromSnapshot {
		a.SampledAt, a.Slack = from.Offset, from.Slack
	}
	if s.Under != s.Node {
		a.Outlived = s.Under
	}
	if len(r.Samples) == 0 && !rolledBack {
		return withoutRecord(a, r, s)
	}
	if s.Master && !rolledBack {
		return asMaster(a, r, s, intact)
	}
	return a
}

// asMaster raises the answer of a stopped master by what its files prove about the time after its last sample. A copy
// must not outrank writes that it may lack, so without such proof it keeps the sampled position.
func asMaster(a Answer, r PositionRecord, s Stopped, intact bool) Answer {
	lostPower := r.Boot != s.Boot && s.Under != s.Node
	// A power failure just after a promotion can take the predecessor's last writes. Files that were written long after
	// the last sample show that the promotion is older, and that no agent was watching.
	mayLackWrites := lostPower && s.Files.Modified-r.Taken <= int64((idleInterval+sampleDelay).Seconds())
	promotedSinceSample := intact && !r.Master && !mayLackWrites
	savedUnderNewID := !a.Known() && s.Files.AOF == AOF{} && s.Files.Saved > r.Taken
	if promotedSinceSample {
		a.Term.Count, a.ReplID = a.Term.Count+1, ""
	}
	if savedUnderNewID {
		a.Term = Term{r.Last().Term.Epoch, r.Last().Term.Count + 1}
	}
	a.Complete = intact && r.Master && !lostPower
	if a.Complete {
		a.Offset += r.unsampledPings(s.Files, s.Sentinels)
	}
	return a
}
