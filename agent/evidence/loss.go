package evidence

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/roles"
)

// Witnesses are the sentinels that receive a master's heartbeats: all but the one on its own node.
type Witnesses struct {
	// Master is the watched server.
	Master fleet.Member
	// Members starts with the sentinel of the deputy, the only agent that may report the master's node as lost.
	Members []fleet.Member
	// Renew is how many must confirm a heartbeat, so that the others are no majority of the sentinels.
	Renew int
	// Prefix identifies the heartbeats. Agents that disagree on the master, the sentinels or the timeouts use
	// different prefixes, so the deputy sees no heartbeats and does nothing.
	Prefix string
}

// WitnessesOf returns the witnesses of a group's master, and false if the group does not detect a lost node.
func WitnessesOf(g *fleet.InstanceGoal, master fleet.Addr) (w Witnesses, ok bool) {
	i := slices.IndexFunc(g.Servers, func(m fleet.Member) bool { return m.Addr == master })
	if i < 0 || !roles.OwnerOf(g, false).Allows(roles.LostNode) || !g.Monitor.DetectsLoss() ||
		g.Assigned != fleet.Running || g.Shared != nil || g.Joining != nil || len(g.Servers) < 2 ||
		g.TLS.Either() { // all sentinels restart together at these stages
		return w, false
	}
	w.Master = g.Servers[i]
	w.Members = slices.DeleteFunc(slices.Clone(g.Sentinels), func(m fleet.Member) bool { return m.Node == w.Master.Node })
	slices.Reverse(w.Members) // as in preferOthers
	majority := fleet.Majority(len(g.Sentinels))
	if g.Monitor.Quorum < majority || g.Monitor.Quorum > len(w.Members) { // DecideLoss would never return Ask
		return w, false
	}
	w.Renew = len(w.Members) - majority + 1
	sum := sha256.Sum256(fmt.Append(nil, master, g.Sentinels, g.Monitor.LostAfter, g.Monitor.DownAfter))
	w.Prefix = fmt.Sprintf("redfleet-heartbeat-%x", sum[:8])
	return w, true
}

// DecideLoss decides whether the deputy requests a failover from its own sentinel, c.Claimed. c.SinceEnd counts from
// lost_after past the last heartbeat. silent lists the nodes whose sentinels, read since then, hold heartbeats but no
// newer one. The conditions of Decide apply as well.
func DecideLoss(c Case, silent []string) Decision {
	votes := 0
	for _, v := range c.Sentinels {
		if v.Answered && slices.Contains(silent, v.Node) && v.Silence >= c.Monitor.LostAfter.Std()/2 {
			votes++
		}
	}
	if need := max(fleet.Majority(len(c.Sentinels)), c.Monitor.Quorum); c.SinceEnd < 0 || votes < need {
		return c.wait("not-silent", "%d of %d sentinels have heard nothing from %s, but %d must agree",
			votes, len(c.Sentinels), c.Node, need)
	}
	c.Monitor.OnCrash, c.Last = "", connected(c.Self, c.Servers)
	d := Decide(c)
	if d.Verdict == Ask {
		d.Reason = fmt.Sprintf("the master's node %s is lost: %d of %d sentinels have had no heartbeat from it for %s, "+
			"and it does not respond to connection attempts", c.Node, votes, len(c.Sentinels), c.Monitor.LostAfter)
	}
	return d
}

// connected infers a silent master's last state from the replicas, whose links stay up until repl-timeout.
func connected(master fleet.Addr, servers []fence.ServerView) (l Last) {
	for _, s := range servers {
		if s.Answered && s.Master == master && s.LinkDownFor == 0 {
			l.ReplID, l.Replicas = s.ReplID, append(l.Replicas, s.Addr)
		}
	}
	return l
}
