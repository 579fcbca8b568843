package newest

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Answer is what one node holds and remembers. Its four groups of fields describe the copy, the state of its server,
// the files if the position comes from them, and what the node knows about the rest of the group.
type Answer struct {
	Node string `json:"node"`
	// Sent orders the answers of one node, in Unix milliseconds.
	Sent int64 `json:"sent"`
	// Position is that of the node's copy. Data is set if the copy has keys, and Tail if it was read from an AOF.
	Position `json:"position,omitzero"`
	Data     bool `json:"data,omitempty"`
	Tail     Tail `json:"tail,omitempty"`

	// Master is set if the server is a master or was one when it stopped, and Running if it responds.
	Master  bool `json:"master,omitempty"`
	Running bool `json:"running,omitempty"`
	// Eligible is set for a running replica that was in sync and has not been barred since.
	Eligible bool `json:"eligible,omitempty"`
	// Unavailable is set if the copy cannot lead for another reason, such as a drained node or a crash loop.
	Unavailable bool `json:"unavailable,omitempty"`
	// Skipped is set for a replica that failed to run a write before its position.
	Skipped bool `json:"skipped,omitempty"`

	// Complete is set for a stopped master whose files have every write that it acknowledged.
	Complete bool `json:"complete,omitempty"`
	// FromSnapshot is set if the server must start from its snapshot instead of its AOF to have this position.
	FromSnapshot bool `json:"from_snapshot,omitempty"`
	// Unrecorded is set for files whose position no agent has ever recorded.
	Unrecorded bool `json:"-"`
	// Blank is set for a directory with neither keys nor a record, in a group that should have both on some node.
	Blank bool `json:"blank,omitempty"`
	// Polled is Written at the last poll of a stopped master.
	Polled int64 `json:"polled,omitempty"`
	// SampledAt and Slack are the offset and slack of the sample from which the position of an AOF was computed.
	SampledAt, Slack int64 `json:"-"`

	// Unlinked lists the nodes whose replicas a master has not heard from for a few seconds.
	Unlinked []string `json:"unlinked,omitempty"`
	// Outlived is the node of a master that was still running when this replica was stopped.
	Outlived string `json:"outlived,omitempty"`
	// Counts is false for a node that is new or has lost its records, and so may have forgotten a write.
	Counts    bool       `json:"counts,omitempty"`
	Remembers []Sighting `json:"remembers,omitempty"`
	// History is that of the node's PositionRecord. Only masters and a cluster's synced replicas send it to their peers.
	History []Span `json:"history,omitempty"`
	// Partial is set for a node of an earlier release whose copy cannot be compared.
	Partial bool `json:"-"`
}

// Sighting is the position at which a node's copy was seen.
type Sighting struct {
	Node     string `json:"node"`
	Position `json:"position,omitzero"`
	Unlinked []string `json:"unlinked,omitempty"`
}

// Elected returns a sighting of the node whose data begins a group's first term. It is later than every copy without a term.
func Elected(node string) Sighting {
	return Sighting{Node: node, Position: Position{Term: Term{Count: firstCount}}}
}

// Case is the input of Decide.
type Case struct {
	// Voters lists the nodes with a server or a sentinel of the group, and Servers those with a server.
	Voters, Servers []string
	// Answers has at most one entry for each voter.
	Answers []Answer
	// Forced is set if an operator has chosen to continue without the copies that are absent or unavailable.
	Forced bool
}

// Outcome is whether a copy may lead, or why not.
type Outcome string

// The outcomes.
const (
	// Leads allows the copy to become master.
	Leads Outcome = "leads"
	// Behind means that Verdict.Node holds a later position.
	Behind Outcome = "behind"
	// Awaits means that Verdict.Node has not answered, and is remembered with a later position.
	Awaits Outcome = "awaits"
	// Unconfirmed means that too few voters have answered.
	Unconfirmed Outcome = "unconfirmed"
	// Yields means that the last master, Verdict.Node, is not behind and can resume.
	Yields Outcome = "yields"
)

// Verdict is the result of Decide.
type Verdict struct {
	Outcome Outcome
	Node    string
}

// Decide reports whether the copy on node may lead: a majority of the voters has answered, and none holds or remembers a
// later position. Memories count only for nodes that have not answered, so with every server's node running, some copy
// leads.
//
// An eligible replica needs no majority and is barred only by what is known, because a failover must not depend on agents.
func (c Case) Decide(node string) Verdict {
	c = c.normalized()
	self, _ := c.Answer(node)
	lastMaster := ""
	for _, a := range c.Answers {
		competes := a.Node != node && !(a.Unavailable && c.Forced)
		if competes && a.bars(self) {
			return Verdict{Behind, a.Node}
		}
		if competes && a.Master && !a.Unavailable && !self.After(a.Position) {
			lastMaster = a.Node
		}
	}
	absent := c.Absent()
	if c.Forced {
		absent = nil
	}
	for _, a := range c.Answers {
		for _, seen := range a.Remembers {
			ordinaryFailover := self.Eligible && !slices.Contains(seen.Unlinked, node)
			if slices.Contains(absent, seen.Node) && seen.After(self.Position) && !ordinaryFailover {
				return Verdict{Awaits, seen.Node}
			}
		}
	}
	// Any two majorities share a voter, so one that has kept its memory knows of every write that a majority has seen.
	counting := slices.DeleteFunc(slices.Clone(c.Answers), func(a Answer) bool { return !a.Counts })
	wouldKnow := len(absent) == 0 || len(counting) >= fleet.Majority(len(c.Voters))
	switch {
	case self.Eligible:
		return Verdict{Outcome: Leads}
	case slices.Contains(absent, self.Outlived):
		return Verdict{Awaits, self.Outlived}
	case !wouldKnow:
		return Verdict{Unconfirmed, absent[0]}
	case lastMaster != "" && !self.Master:
		return Verdict{Yields, lastMaster}
	}
	return Verdict{Outcome: Leads}
}

// bars reports whether the copy a keeps other from leading. A later copy does, except in an ordinary failover. A copy
// that has skipped a write also gives way to an intact one that is as recent, and as able to lead.
func (a Answer) bars(other Answer) bool {
	asRecent := !a.Partial && a.Known() && !other.After(a.Position)
	replacesSkipped := other.Skipped && !a.Skipped && asRecent && (!a.Unavailable || other.Unavailable)
	return a.After(other.Position) && !(other.Eligible && a.spares(other)) || replacesSkipped
}

// spares reports whether an eligible replica may replace the later copy a. That is an ordinary failover, which gives up
// the writes that the master had not sent yet.
func (a Answer) spares(replica Answer) bool {
	switch {
	case !a.Master:
		return a.Unavailable
	case a.Running || a.Unavailable:
		return !slices.Contains(a.Unlinked, replica.Node)
	}
	return a.Written == Unbounded || a.ReplID == replica.ReplID && replica.Offset >= a.Polled
}

// Answer returns a node's answer, if it gave one.
func (c Case) Answer(node string) (Answer, bool) {
	i := slices.IndexFunc(c.Answers, func(a Answer) bool { return a.Node == node })
	if i < 0 {
		return Answer{Node: node}, false
	}
	return c.Answers[i], true
}

// PositionOf returns the position of a node's copy or, if the node has not answered, the latest one that is remembered.
func (c Case) PositionOf(node string) (p Position, answered bool) {
	if a, ok := c.Answer(node); ok && !a.Partial {
		a.Term = maxTerm(a.Term, c.terms()[a.ReplID])
		return a.Position, true
	}
	for _, a := range c.Answers {
		for _, seen := range a.Remembers {
			if seen.Node == node && seen.After(p) {
				p = seen.Position
			}
		}
	}
	return p, false
}

// Absent returns the servers' nodes whose copies are not known.
func (c Case) Absent() []string {
	return slices.DeleteFunc(slices.Clone(c.Servers), func(node string) bool {
		a, answered := c.Answer(node)
		return answered && !a.Partial
	})
}

// Knows reports whether a replication ID occurs in the answers.
func (c Case) Knows(replID string) bool {
	_, found := c.terms()[replID]
	return found
}

// HasTerm reports whether some node has recorded a replication ID as part of the group's history.
func (c Case) HasTerm(replID string) bool { return c.terms()[replID] != Term{} }

// terms returns the term of each replication ID. A node can learn a term's epoch late, so the highest one counts.
func (c Case) terms() map[string]Term {
	terms := map[string]Term{}
	for _, a := range c.Answers {
		terms[a.ReplID] = maxTerm(terms[a.ReplID], a.Term)
		for _, seen := range a.Remembers {
			terms[seen.ReplID] = maxTerm(terms[seen.ReplID], seen.Term)
		}
		for _, span := range a.History {
			terms[span.ReplID] = maxTerm(terms[span.ReplID], span.Term)
		}
	}
	delete(terms, "")
	return terms
}

// normalized returns c with terms that order all copies. Data without a term, such as a backup that was copied in, comes
// before every other copy with keys and after every empty one (promise data-wins). On a master, it comes last.
func (c Case) normalized() Case {
	terms, unranked := c.terms(), false
	c.Answers = slices.Clone(c.Answers)
	for i := range c.Answers {
		a := &c.Answers[i]
		a.Term, a.Remembers = maxTerm(a.Term, terms[a.ReplID]), slices.Clone(a.Remembers)
		for k, seen := range a.Remembers {
			a.Remembers[k].Term = maxTerm(seen.Term, terms[seen.ReplID])
		}
		unranked = unranked || a.Data && !a.Known()
	}
	for i := range c.Answers {
		switch a := &c.Answers[i]; {
		case !a.Data && (unranked || !a.Known()):
			a.Position = Position{}
		case !a.Known() && a.Written == Unbounded:
			a.Term = Term{Epoch: Unbounded}
		case !a.Known():
			a.Term = Term{Count: firstCount - 1}
		}
	}
	orderByGrowth(c.Answers)
	orderByTails(c.Answers)
	return c
}
