package fence

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// This file has what the rule needs if a position is not recorded: an agent is down, or the copy has none yet.

// WithServers completes c from what the other servers report. responded lists the nodes on which a sentinel responds, and
// upgraded those whose agents are known to give answers when they run.
func (c Copies) WithServers(servers []ServerView, responded, upgraded []string) Copies {
	c.Answers = slices.Clone(c.Answers)
	for _, node := range c.Voters {
		var s ServerView
		if i := slices.IndexFunc(servers, func(s ServerView) bool { return s.Answered && c.serverOn(node) == s.Addr }); i >= 0 {
			s = servers[i]
		}
		i := slices.IndexFunc(c.Answers, func(a newest.Answer) bool { return a.Node == node })
		switch a, comparable := c.inferAnswer(node, s); {
		case i >= 0 && a.Master && comparable && !c.Answers[i].Master: // an answer can be a second old
			c.Answers[i] = a
		case i >= 0 && c.Answers[i].ReplID == s.ReplID && !s.Loading:
			c.Answers[i].Offset = max(c.Answers[i].Offset, s.Offset)
		case i >= 0:
		case comparable:
			c.Answers = append(c.Answers, a)
		case !slices.Contains(upgraded, node) && (s.Answered || slices.Contains(responded, node)):
			a.Partial = true
			c.Answers = append(c.Answers, a)
		}
	}
	return c
}

func (c Copies) serverOn(node string) fleet.Addr {
	if i := slices.IndexFunc(c.Members, func(m fleet.Member) bool { return m.Node == node }); i >= 0 {
		return c.Members[i].Addr
	}
	return fleet.Addr{}
}

// inferAnswer answers for a server whose agent does not. One that has loaded its AOF and not synced since can be compared only
// if its fence has stored an answer.
func (c Copies) inferAnswer(node string, s ServerView) (_ newest.Answer, comparable bool) {
	a := newest.Answer{Node: node, Counts: true, Data: s.Keys > 0 || s.Loading, Running: s.Answered, Master: s.Role == fleet.RoleMaster}
	a.Eligible = s.Role == fleet.RoleReplica && s.Priority > 0 && s.LinkDownFor >= 0
	switch stored, ok := newest.ParseStored(s.Stored); {
	case ok && stored.Node == node && (s.Loading || !c.Knows(s.ReplID) || stored.ReplID == s.ReplID && stored.Offset >= s.Offset):
		stored.Running = !s.Loading
		return stored, true
	case !s.Answered || s.Loading:
		return a, false
	case c.Knows(s.ReplID):
		a.Position = newest.Position{ReplID: s.ReplID, Offset: s.Offset, Written: s.Offset}
	case a.Master || a.Eligible && !c.Knows(s.ReplID2):
		a.Position = newest.Position{Offset: newest.Unbounded, Written: newest.Unbounded}
		return a, a.Master
	case c.Knows(s.ReplID2):
		a.Position = newest.Position{ReplID: s.ReplID2, Offset: s.Offset, Written: s.Offset}
	default:
		return a, false
	}
	return a, true
}

// Unattended returns a replica that may lead, but is ineligible and has no agent to change that.
func (c Copies) Unattended(servers []ServerView) fleet.Addr {
	leaders := c.Leaders()
	for _, a := range c.Answers {
		i := slices.IndexFunc(servers, func(s ServerView) bool { return s.Addr == c.serverOn(a.Node) && s.Role == fleet.RoleReplica })
		if i >= 0 && servers[i].Priority == 0 && a.Sent == 0 && !a.Unavailable && slices.Contains(leaders, servers[i].Addr) {
			return servers[i].Addr
		}
	}
	return fleet.Addr{}
}

// holdIfIncomplete holds a master that crashed before it had written its AOF after a full sync, while replicas of an earlier
// release have loaded their own files. One of them is probably the previous master, and takes over if it is the only one.
func holdIfIncomplete(c Case) (Decision, bool) {
	var others []fleet.Addr
	var last ServerView
	for _, s := range c.Servers {
		comparable := slices.ContainsFunc(c.Copies.Answers, func(a newest.Answer) bool { return !a.Partial && c.Copies.serverOn(a.Node) == s.Addr })
		neverLinked := s.Role == fleet.RoleReplica && s.LinkDownFor < 0
		hasOtherData := (s.Keys > 0 || s.Loading) && s.ReplID != c.Self.Lineage
		if neverLinked && hasOtherData && !comparable {
			others, last = append(others, s.Addr), s
		}
	}
	if !c.Self.Behind || c.Self.Rebooted || c.Seed != nil && !c.Seed.Fresh || len(others) == 0 {
		return Decision{}, false
	}
	d := Hold("newer-data", fmt.Sprintf("its files lack the writes since its last full sync, and %v may have them: waiting for that "+
		"server to take over; stop any replica whose data is older", others))
	if len(others) == 1 && (c.Cluster != nil || last.Priority == 0) {
		d.Promote = last.Addr
	}
	return d, true
}

// withoutPosition holds a master whose files have no record, if a running replica shows that it has more.
func withoutPosition(c Case) (Decision, bool) {
	if d, lost := LostData(c); lost {
		return d, true
	}
	by, behind := Outrun(c)
	for _, s := range c.Servers {
		// A replica that outlived a power failure of its master can have writes that were not on the master's disk yet.
		if c.Self.Rebooted && s.Role == fleet.RoleReplica && s.Keys > 0 && s.Priority > 0 && s.LinkDownFor >= 0 && s.LinkDownFor < 5*c.DownAfter {
			by, behind = s.Addr, true
		}
	}
	if !behind {
		return Decision{}, false
	}
	return Hold("newer-data", fmt.Sprintf("it was the master, but %s is ahead of its files: waiting for that server to take over", by)), true
}

// Outrun returns a responding server that shares this instance's history and is ahead of its
// snapshot. It applies only without an AOF, when the snapshot is all the instance has.
func Outrun(c Case) (by fleet.Addr, yes bool) {
	if !c.Self.Volatile || !c.Self.HasData {
		return by, false
	}
	// A stalled agent may have missed the last replication ID, so also use the snapshot's. A backup
	// from elsewhere may have none.
	own := []string{c.Self.ReplID, c.Self.Lineage}
	shares := func(id string) bool { return id != "" && slices.Contains(own, id) }
	for _, v := range c.Servers {
		if !v.Answered || v.Keys == 0 || !shares(v.ReplID) && !shares(v.ReplID2) {
			continue
		}
		if c.Self.Lineage != v.ReplID || v.Offset > c.Self.Offset {
			return v.Addr, true
		}
	}
	return by, false
}
