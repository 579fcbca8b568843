package witness

import (
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
)

// Look is the result of polling a local server.
type Look struct {
	Began, Ended time.Time
	// Role is empty if the server did not reply. Gone is set if its process exited, as described by
	// Exit.
	Role fleet.Role
	Gone bool
	Exit string
	// Ending is set during shutdown, and Refuses if writes are rejected for another reason. Needs
	// is the number of replicas that a master requires.
	Ending, Refuses bool
	Needs           int
	// Offset is the replication offset; Inherited is the offset reached as a replica.
	Offset, Inherited int64
	Master            fleet.Addr
	LinkUp            bool
	// Cluster is the server's view of its cluster.
	Cluster nodesconf.View
}

// server is the state accumulated from polls.
type server struct {
	// last is the last poll with a reply; served is the last that found writes accepted.
	last, served Look
	// state is the Word of a master's last mark, or empty for a replica.
	state string
	// follows is the master whose link was last recorded as up.
	follows fleet.Addr
	// followed is the last master that the server reported.
	followed fleet.Addr
	// streamed is a lower bound on when data last arrived from that master.
	streamed time.Time
	flags    map[string]string
}

// See records marks for what changed since the previous poll of server g. The first poll only sets
// the baseline.
func (t *Tape) See(g *fleet.InstanceGoal, l Look) {
	s, known := t.servers[g.ID]
	if !known {
		s = &server{flags: map[string]string{}}
		t.servers[g.ID] = s
	}
	own, shard := t.node, 0
	if g.Cluster != nil {
		seat, in := g.Cluster.Own()
		own, shard = seat.Name(), in.Number
	}
	marks := append(s.asMaster(g, own, l), s.asReplica(g, own, l)...)
	for i := range marks {
		marks[i].Shard = shard
	}
	marks = append(marks, s.flagged(g, own, l)...)
	if l.Role != "" {
		s.last = l
	}
	if known && g.Assigned == fleet.Running {
		t.Add(g, l.Ended, marks...)
	}
}

// Followed returns the name used in marks for the server's last master, or "" if unknown.
func (t *Tape) Followed(g *fleet.InstanceGoal) string {
	if s := t.servers[g.ID]; s != nil && s.followed != (fleet.Addr{}) {
		return name(g, s.followed)
	}
	return ""
}

// AskedHeir returns the mark for asking replica heir to take over from cluster instance g.
func AskedHeir(g *fleet.InstanceGoal, heir fleet.Addr, at time.Time) fleet.TraceEvent {
	seat, shard := g.Cluster.Own()
	return fleet.TraceEvent{At: at, Word: fleet.MarkAsked, Of: seat.Name(), To: name(g, heir), Shard: shard.Number}
}

func stateOf(l Look) string {
	switch {
	case l.Gone:
		return fleet.MarkEnded
	case l.Role == "":
		return fleet.MarkSilent
	case l.Role != fleet.RoleMaster:
		return ""
	case l.Ending:
		return fleet.MarkEnding
	case l.Refuses:
		return fleet.MarkRefuses
	}
	return fleet.MarkServes
}

func (s *server) asMaster(g *fleet.InstanceGoal, own string, l Look) (marks []fleet.TraceEvent) {
	was, now := s.state, stateOf(l)
	if l.Role == "" && (was == "" || was == fleet.MarkEnded) {
		return nil // ignore stopped replicas and servers that are starting
	}
	if was == fleet.MarkServes && now == fleet.MarkRefuses && g.Cluster != nil && len(g.Cluster.Shards) > fewShards {
		return nil // all masters reject writes while any shard has no master
	}
	if was == fleet.MarkServes && now != was {
		marks = append(marks, fleet.TraceEvent{At: s.served.Began, Word: fleet.MarkLastSeen, Of: own, Offset: s.served.Offset})
	}
	if l.Role == fleet.RoleMaster && s.last.Role == fleet.RoleReplica {
		if !s.streamed.IsZero() {
			marks = append(marks, fleet.TraceEvent{At: s.streamed, Word: fleet.MarkLastStream, Of: name(g, s.last.Master), To: own})
		}
		marks = append(marks, fleet.TraceEvent{At: l.Ended, Word: fleet.MarkPromoted, Of: own, Offset: l.Inherited, Count: l.Needs, Epoch: l.Cluster.Self().Epoch})
	}
	switch {
	case now == was:
	case now == "":
		marks = append(marks, fleet.TraceEvent{At: l.Ended, Word: fleet.MarkDemoted, Of: own, To: name(g, l.Master)})
	case now == fleet.MarkEnding:
		marks = append(marks, fleet.TraceEvent{At: l.Ended, Word: now, Of: own, Offset: l.Offset})
	default:
		marks = append(marks, fleet.TraceEvent{At: l.Ended, Word: now, Of: own, Text: l.Exit})
	}
	if s.state = now; now == fleet.MarkServes {
		s.served = l
	}
	return marks
}

func (s *server) asReplica(g *fleet.InstanceGoal, own string, l Look) []fleet.TraceEvent {
	if l.Role == fleet.RoleMaster {
		s.follows, s.streamed = fleet.Addr{}, time.Time{}
	}
	if l.Role != fleet.RoleReplica {
		return nil
	}
	s.followed = l.Master
	switch {
	case l.Master != s.last.Master:
		s.streamed = time.Time{}
	case s.last.LinkUp && l.Offset > s.last.Offset:
		s.streamed = s.last.Began
	}
	m := fleet.TraceEvent{At: l.Ended, Of: own, To: name(g, l.Master)}
	switch {
	case l.LinkUp && s.follows != l.Master:
		m.Word, s.follows = fleet.MarkFollows, l.Master
	case !l.LinkUp && s.follows == l.Master && s.last.LinkUp:
		m.Word, s.follows = fleet.MarkLinkLost, fleet.Addr{}
	default:
		return nil
	}
	return []fleet.TraceEvent{m}
}

// fewShards is the largest cluster in which every master records failure flags. In larger clusters
// only the affected shard does, to avoid an event from every node.
const fewShards = 6

// flagged returns marks for changes in the failure flags of cluster masters.
func (s *server) flagged(g *fleet.InstanceGoal, own string, l Look) (marks []fleet.TraceEvent) {
	for _, n := range l.Cluster.Nodes {
		was, now := s.flags[n.ID], ""
		switch {
		case n.Failed:
			now = fleet.MarkFailed
		case n.Failing:
			now = fleet.MarkSuspected
		}
		if now == was || was == "" && n.Slots.Count() == 0 {
			continue
		}
		seat, shard, seated := g.Cluster.Member(n.ID)
		if votes := l.Role == fleet.RoleMaster && len(g.Cluster.Shards) <= fewShards; !seated || was == "" && !votes && !shard.Has(g.Cluster.ID) {
			continue
		}
		if s.flags[n.ID] = now; now == "" {
			delete(s.flags, n.ID)
			now = fleet.MarkCleared
		}
		marks = append(marks, fleet.TraceEvent{At: l.Ended, Word: now, Of: seat.Name(), To: own, Shard: shard.Number})
	}
	return marks
}
