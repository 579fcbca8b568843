package trace

import (
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
)

// serverPoll is the result of polling a local server.
type serverPoll struct {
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
	last, served serverPoll
	// state is the Word of a master's last mark, or empty for a replica.
	state string
	// follows is the master whose link was last recorded as up.
	follows fleet.Addr
	// followed is the last master that the server reported.
	followed fleet.Addr
	// streamed is a lower bound on when data last arrived, and source the master that sent it.
	streamed time.Time
	source   fleet.Addr
	flags    map[string]string
}

// See records marks for what changed since the previous poll of server g. The first poll only sets
// the baseline.
func (bu *Buffer) See(g *fleet.InstanceGoal, p serverPoll) {
	s, known := bu.servers[g.ID]
	if !known {
		s = &server{flags: map[string]string{}}
		bu.servers[g.ID] = s
	}
	own, shard := bu.node, 0
	if g.Cluster != nil {
		member, in := g.Cluster.Own()
		own, shard = member.Name(), in.Number
	}
	marks := append(s.asMaster(g, own, p), s.asReplica(g, own, p)...)
	for i := range marks {
		marks[i].Shard = shard
	}
	marks = append(marks, s.flagged(g, own, p)...)
	if p.Role != "" {
		s.last = p
	}
	if known && g.Assigned == fleet.Running {
		bu.Add(g, p.Ended, marks...)
	}
}

// Followed returns the name used in marks for the server's last master, or "" if unknown.
func (bu *Buffer) Followed(g *fleet.InstanceGoal) string {
	if s := bu.servers[g.ID]; s != nil && s.followed != (fleet.Addr{}) {
		return name(g, s.followed)
	}
	return ""
}

// TakeoverRequested returns the mark for asking replica successor to take over from cluster instance g.
func TakeoverRequested(g *fleet.InstanceGoal, successor fleet.Addr, at time.Time) fleet.TraceEvent {
	member, shard := g.Cluster.Own()
	return fleet.TraceEvent{At: at, Word: fleet.MarkAsked, Of: member.Name(), To: name(g, successor), Shard: shard.Number}
}

func stateOf(p serverPoll) string {
	switch {
	case p.Gone:
		return fleet.MarkEnded
	case p.Role == "":
		return fleet.MarkSilent
	case p.Role != fleet.RoleMaster:
		return ""
	case p.Ending:
		return fleet.MarkEnding
	case p.Refuses:
		return fleet.MarkRefuses
	}
	return fleet.MarkServes
}

func (s *server) asMaster(g *fleet.InstanceGoal, own string, p serverPoll) (marks []fleet.TraceEvent) {
	was, now := s.state, stateOf(p)
	if p.Role == "" && (was == "" || was == fleet.MarkEnded) {
		return nil // ignore stopped replicas and servers that are starting
	}
	if was == fleet.MarkServes && now == fleet.MarkRefuses && g.Cluster != nil && len(g.Cluster.Shards) > fewShards {
		return nil // all masters reject writes while any shard has no master
	}
	if was == fleet.MarkServes && now != was {
		marks = append(marks, fleet.TraceEvent{At: s.served.Began, Word: fleet.MarkLastSeen, Of: own, Offset: s.served.Offset})
	}
	if p.Role == fleet.RoleMaster && s.last.Role == fleet.RoleReplica {
		if !s.streamed.IsZero() {
			marks = append(marks, fleet.TraceEvent{At: s.streamed, Word: fleet.MarkLastStream, Of: name(g, s.source), To: own})
		}
		marks = append(marks, fleet.TraceEvent{At: p.Ended, Word: fleet.MarkPromoted, Of: own, Offset: p.Inherited, Count: p.Needs, Epoch: p.Cluster.Self().Epoch})
		if g.Synchronous > 0 { // a replay must not attribute the promotion to Sentinel
			marks[len(marks)-1].Text = string(fleet.Synchronous)
		}
	}
	switch {
	case now == was:
	case now == "":
		marks = append(marks, fleet.TraceEvent{At: p.Ended, Word: fleet.MarkDemoted, Of: own, To: name(g, p.Master)})
	case now == fleet.MarkEnding:
		marks = append(marks, fleet.TraceEvent{At: p.Ended, Word: now, Of: own, Offset: p.Offset})
	default:
		marks = append(marks, fleet.TraceEvent{At: p.Ended, Word: now, Of: own, Text: p.Exit})
	}
	s.state = now
	if now == fleet.MarkServes {
		s.served = p
	}
	return marks
}

func (s *server) asReplica(g *fleet.InstanceGoal, own string, p serverPoll) []fleet.TraceEvent {
	if p.Role == fleet.RoleMaster {
		s.follows, s.streamed = fleet.Addr{}, time.Time{}
	}
	if p.Role != fleet.RoleReplica {
		return nil
	}
	s.followed = p.Master
	if p.Master == s.last.Master && s.last.LinkUp && p.Offset > s.last.Offset {
		s.streamed, s.source = s.last.Began, p.Master
	}
	e := fleet.TraceEvent{At: p.Ended, Of: own, To: name(g, p.Master)}
	switch {
	case p.LinkUp && s.follows != p.Master:
		e.Word, s.follows = fleet.MarkFollows, p.Master
	case !p.LinkUp && s.follows == p.Master && s.last.LinkUp:
		e.Word, s.follows = fleet.MarkLinkLost, fleet.Addr{}
	default:
		return nil
	}
	return []fleet.TraceEvent{e}
}

// fewShards is the largest cluster in which every master records failure flags. In larger clusters
// only the affected shard does, to avoid an event from every node.
const fewShards = 6

// flagged returns marks for changes in the failure flags of cluster masters.
func (s *server) flagged(g *fleet.InstanceGoal, own string, p serverPoll) (marks []fleet.TraceEvent) {
	for _, n := range p.Cluster.Nodes {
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
		member, shard, isMember := g.Cluster.Member(n.ID)
		if votes := p.Role == fleet.RoleMaster && len(g.Cluster.Shards) <= fewShards; !isMember || was == "" && !votes && !shard.Has(g.Cluster.ID) {
			continue
		}
		s.flags[n.ID] = now
		if now == "" {
			delete(s.flags, n.ID)
			now = fleet.MarkCleared
		}
		marks = append(marks, fleet.TraceEvent{At: p.Ended, Word: now, Of: member.Name(), To: own, Shard: shard.Number})
	}
	return marks
}
