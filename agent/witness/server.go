package witness

import (
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/nodesconf"
)

// Look is one at a server of the node.
type Look struct {
	Began, Ended time.Time
	// Role is empty where it gave no answer. Gone: its process is not there, and Exit says how it ended.
	Role fleet.Role
	Gone bool
	Exit string
	// Ending: it was told to end. Refuses: it takes no writes for another reason. Needs is how many replicas a master does.
	Ending, Refuses bool
	Needs           int
	// Offset is how far it is, and Inherited how far it had come as a replica.
	Offset, Inherited int64
	Master            fleet.Addr
	LinkUp            bool
	// Cluster is what it knows of its cluster.
	Cluster nodesconf.View
}

// server is what the looks so far have found.
type server struct {
	// last is the last look with an answer, and served the last one that found it taking writes.
	last, served Look
	// state is the word of a master's last mark; empty for a replica.
	state string
	// follows is the master with which its link was last told to be up.
	follows fleet.Addr
	// followed is whom it last named as its master.
	followed fleet.Addr
	// streamed is a moment after which it got something from there.
	streamed time.Time
	flags    map[string]string
}

// See takes a look at the server g, and marks what has changed. The first one is only kept.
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

// Followed is what marks call the master that a server followed last; empty where that is not known.
func (t *Tape) Followed(g *fleet.InstanceGoal) string {
	if s := t.servers[g.ID]; s != nil && s.followed != (fleet.Addr{}) {
		return name(g, s.followed)
	}
	return ""
}

// AskedHeir is the mark of a replica that was asked to take over from g, an instance of a cluster.
func AskedHeir(g *fleet.InstanceGoal, heir fleet.Addr, at time.Time) fleet.Mark {
	seat, shard := g.Cluster.Own()
	return fleet.Mark{At: at, Word: fleet.MarkAsked, Of: seat.Name(), To: name(g, heir), Shard: shard.Number}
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

func (s *server) asMaster(g *fleet.InstanceGoal, own string, l Look) (marks []fleet.Mark) {
	was, now := s.state, stateOf(l)
	if l.Role == "" && (was == "" || was == fleet.MarkEnded) {
		return nil // a replica's end is no part of a failover, and a start is no silence
	}
	if was == fleet.MarkServes && now == fleet.MarkRefuses && g.Cluster != nil && len(g.Cluster.Shards) > fewShards {
		return nil // all masters do while one shard has none
	}
	if was == fleet.MarkServes && now != was {
		marks = append(marks, fleet.Mark{At: s.served.Began, Word: fleet.MarkLastSeen, Of: own, Offset: s.served.Offset})
	}
	if l.Role == fleet.RoleMaster && s.last.Role == fleet.RoleReplica {
		if !s.streamed.IsZero() {
			marks = append(marks, fleet.Mark{At: s.streamed, Word: fleet.MarkLastStream, Of: name(g, s.last.Master), To: own})
		}
		marks = append(marks, fleet.Mark{At: l.Ended, Word: fleet.MarkPromoted, Of: own, Offset: l.Inherited, Count: l.Needs, Epoch: l.Cluster.Self().Epoch})
	}
	switch {
	case now == was:
	case now == "":
		marks = append(marks, fleet.Mark{At: l.Ended, Word: fleet.MarkDemoted, Of: own, To: name(g, l.Master)})
	case now == fleet.MarkEnding:
		marks = append(marks, fleet.Mark{At: l.Ended, Word: now, Of: own, Offset: l.Offset})
	default:
		marks = append(marks, fleet.Mark{At: l.Ended, Word: now, Of: own, Text: l.Exit})
	}
	if s.state = now; now == fleet.MarkServes {
		s.served = l
	}
	return marks
}

func (s *server) asReplica(g *fleet.InstanceGoal, own string, l Look) []fleet.Mark {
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
	m := fleet.Mark{At: l.Ended, Of: own, To: name(g, l.Master)}
	switch {
	case l.LinkUp && s.follows != l.Master:
		m.Word, s.follows = fleet.MarkFollows, l.Master
	case !l.LinkUp && s.follows == l.Master && s.last.LinkUp:
		m.Word, s.follows = fleet.MarkLinkLost, fleet.Addr{}
	default:
		return nil
	}
	return []fleet.Mark{m}
}

// fewShards: in a cluster of no more each master's flags are marked. In a larger one those of a shard's own
// instances are, or each failure would be an event of every node.
const fewShards = 6

// flagged marks the changes of a cluster's flags on masters.
func (s *server) flagged(g *fleet.InstanceGoal, own string, l Look) (marks []fleet.Mark) {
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
		seat, shard, seated := g.Cluster.Seat(n.ID)
		if votes := l.Role == fleet.RoleMaster && len(g.Cluster.Shards) <= fewShards; !seated || was == "" && !votes && !shard.Has(g.Cluster.ID) {
			continue
		}
		if s.flags[n.ID] = now; now == "" {
			delete(s.flags, n.ID)
			now = fleet.MarkCleared
		}
		marks = append(marks, fleet.Mark{At: l.Ended, Word: now, Of: seat.Name(), To: own, Shard: shard.Number})
	}
	return marks
}
