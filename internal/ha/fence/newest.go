package fence

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// RuleAwaitNewest keeps a copy from leading while a node that may have newer data has not answered.
const RuleAwaitNewest = "await-newest"

// CodeNoMajority is the code in the report of an instance that RuleNoMajority holds.
const CodeNoMajority fleet.Code = RuleNoMajority

// Copies is what one node knows about the copies of its group. The zero value knows nothing.
type Copies struct {
	newest.Case
	// Node is the local node, and Members are the group's servers.
	Node    string
	Members []fleet.Member
	// NoAgent is set in a boot fence whose agent is not running yet.
	NoAgent bool
	// AbsentFor is how long a shard has had no master, while the same nodes have been absent.
	AbsentFor time.Duration
}

// Own returns the local node's answer.
func (c Copies) Own() newest.Answer {
	a, _ := c.Answer(c.Node)
	return a
}

// Verdict applies the rule to the local copy. A blank replica does not replace a server that waits for its files.
func (c Copies) Verdict() newest.Verdict {
	waiting := slices.IndexFunc(c.Answers, func(a newest.Answer) bool { return a.Blank && !a.Running })
	if waiting >= 0 && c.Own().Running && !c.Forced && c.AllBlank() {
		return newest.Verdict{Outcome: newest.Awaits, Node: c.Answers[waiting].Node}
	}
	return c.Decide(c.Node)
}

// AllBlank reports whether no server's node has answered with keys or a position record.
func (c Copies) AllBlank() bool {
	return !slices.ContainsFunc(c.Answers, func(a newest.Answer) bool {
		return slices.Contains(c.Servers, a.Node) && !a.Partial && (!a.Blank || a.Data)
	})
}

// Leaders returns the other servers that may lead.
func (c Copies) Leaders() (servers []fleet.Addr) {
	for _, m := range c.Members {
		if a, answered := c.Answer(m.Node); answered && m.Node != c.Node && !a.Partial && c.Decide(m.Node).Outcome == newest.Leads {
			servers = append(servers, m.Addr)
		}
	}
	return servers
}

// Wait describes the wait for an operator, if the local copy is the one to continue from. It returns nil if the group has a
// master or will get one automatically.
func (c Copies) Wait() *fleet.Wait {
	forced := c
	forced.Forced = true
	recovers := func(a newest.Answer) bool {
		return a.Master && a.Running || slices.Contains(c.Servers, a.Node) && !a.Unavailable && c.Decide(a.Node).Outcome == newest.Leads
	}
	if len(c.Voters) == 0 || c.Own().Unavailable || slices.ContainsFunc(c.Answers, recovers) || forced.Verdict().Outcome != newest.Leads {
		return nil
	}
	own, _ := c.PositionOf(c.Node)
	w := &fleet.Wait{For: c.Verdict().Node, Intact: own.Known() && c.Own().Counts && !c.Own().Skipped, Waited: roundWait(c.AbsentFor)}
	if v := c.Verdict(); v.Outcome == newest.Unconfirmed {
		w.For, w.Unconfirmed = strings.Join(c.Absent(), " or "), true
	}
	for _, node := range c.Servers {
		p, answered := c.PositionOf(node)
		if !answered && !p.After(own) { // sightings lag by seconds, so this one says nothing about the node's last position
			p = newest.Position{}
		}
		a, _ := c.Answer(node)
		w.Copies = append(w.Copies, fleet.CopyPosition{Node: node, Absent: !answered, Offset: p.Written, WrittenAt: p.At,
			Empty: answered && !a.Data})
		if p.Known() && p.Written != newest.Unbounded {
			w.Copies[len(w.Copies)-1].Term = p.Term.String()
		}
	}
	return w
}

// roundWait rounds d down, because each change rewrites the node's report.
func roundWait(d time.Duration) fleet.Duration {
	if d > 10*time.Minute {
		return fleet.Duration(d.Truncate(time.Minute))
	}
	return fleet.Duration(d.Truncate(5 * time.Second))
}

// AwaitNewest holds a former master unless its copy may lead. If too few nodes have answered, it waits only while patient
// is set, because the fence cannot tell absent agents from late ones.
func AwaitNewest(c Case, patient bool) (Decision, bool) {
	if d, held := holdIfIncomplete(c); held {
		return d, true
	}
	own, v := c.Copies.Own(), c.Copies.Verdict()
	noData, lost := LostData(c)
	lost = lost && !own.Known() // otherwise its keys were deleted
	switch {
	case len(c.Copies.Voters) == 0 || own.Unrecorded && own.Data && own.Master:
		return withoutPosition(c)
	case v.Outcome == newest.Behind:
		d := Hold("newer-data", fmt.Sprintf("it was the master, but the copy on %s is newer: waiting for that server to take over", v.Node))
		if lost {
			d = noData
		}
		d.Promote = c.Copies.Unattended(c.Servers)
		return d, true
	case lost && (!c.Copies.Forced || c.WithoutAbsent): // only an operator gives up the keys of a running server
		return noData, true
	case v.Outcome == newest.Awaits:
		return Hold(RuleAwaitNewest, fmt.Sprintf(
			"it was the master, but %s was last seen with newer data than this node's files: bring %[1]s back", v.Node)), true
	case v.Outcome == newest.Unconfirmed && patient:
		return Hold(RuleAwaitNewest, fmt.Sprintf("it was the master: waiting a limited time for the position of the data on %s",
			strings.Join(c.Copies.Absent(), " or "))), true
	}
	return Decision{}, false
}

// AwaitAnswered is AwaitNewest for a caller that counts the majority itself. An override of RuleNoMajority gives up the absent
// copies, unless the instance has lost its data.
func AwaitAnswered(c Case) (Decision, bool) {
	if _, lost := LostData(c); c.Forced && (!lost || c.Copies.Own().Known()) {
		c.Copies.Forced = true
	}
	return AwaitNewest(c, false)
}
