package converge

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/newest"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// Elect makes a replica that has not caught up promotable, for as long as its copy may lead. If Master is set, the engine
// considers its link to that master too old: the step then resets the link's downtime or, in a cluster, starts an election.
const Elect Kind = "elect"

// electedPriority makes Sentinel prefer an elected replica to one that resumes from a pause with its old priority.
const electedPriority = 50

// Eligible reports whether a replica was in sync, has not been barred since, and would be promoted by the engine.
func Eligible(g *fleet.InstanceGoal, m Memory, priority int, linkDownFor time.Duration) bool {
	return priority > 0 && !m.RaisePriority && linkDownFor >= 0 && !linkTooOld(g, linkDownFor)
}

// linkTooOld reports whether the engine may refuse to promote a replica because of its link's downtime.
func linkTooOld(g *fleet.InstanceGoal, linkDownFor time.Duration) bool {
	if g.Cluster != nil {
		return cluster.Unelectable(linkDownFor, g.Cluster.Cluster.NodeTimeout.Std(), g.Config)
	}
	return linkDownFor > 9*g.Monitor.DownAfter.Std() // Sentinel allows 10
}

// CannotStart reports whether a rule keeps a server down until an operator acts, so that no other copy should yield to it.
func CannotStart(rule string) bool {
	return slices.Contains([]string{"port-in-use", "wrong-address", "foreign-data", "foreign-cluster", "data-wins", "drained",
		RuleEndsAtStart, RuleSyncLoop}, rule)
}

// planEligibility plans the changes to a running server's priority (hazard S19).
func planEligibility(g *fleet.InstanceGoal, in Instance, f Facts) []Step {
	r, pending := in.Redis, in.Memory.RaisePriority
	step := func(k Kind, elections bool, reason string) []Step {
		return []Step{{Kind: k, Instance: g.ID, Elections: elections, Reason: reason}}
	}
	switch {
	case leadsShardOfReplicas(g, in):
		if f.Now.Sub(in.Cluster.Asked) < promoteInterval {
			return nil
		}
		return []Step{{Kind: Elect, Instance: g.ID, Priority: electedPriority, Elections: in.Memory.NoElections, Master: r.Master,
			Takeover: true, Reason: "it has the newest copy of the data, and every server of its shard is a replica"}}
	case mayLead(g, in):
		return elect(g, in, f.Now)
	case r.Skipped && (r.Priority != 0 || r.Electable):
		return step(LowerPriority, r.Electable, "it has skipped a write from its master")
	case r.AwaitsModules && (r.Priority != 0 || r.Electable):
		return step(LowerPriority, r.Electable, "it lacks a new module that another server has loaded")
	case mustBar(g, in):
		return step(LowerPriority, g.Cluster != nil, "another copy of the data may be newer")
	case missedFirstWrites(g, in):
		return step(LowerPriority, false, "it is empty and not in sync, and clients have written to the group")
	case g.Drained && r.Priority != 0:
		return step(LowerPriority, false, "its node is drained")
	case g.Drained, r.Skipped, r.AwaitsModules, !pending:
	case r.Role == fleet.RoleMaster:
		return step(RaisePriority, in.Memory.NoElections, "it is now the master and does not need to catch up")
	case r.LinkUp && r.CaughtUp && !in.Memory.Resumed && !replaced(g, f) && !isBehind(in) && !in.Unit.Stopping: // a stopping one is about to miss writes
		return step(RaisePriority, in.Memory.NoElections, "the replica has caught up")
	}
	return nil
}

// compared reports whether the rule was applied to a running replica.
func compared(in Instance) bool {
	return in.Redis.Role == fleet.RoleReplica && len(in.Copies.Voters) > 0
}

// isBehind reports whether a running replica is known to lack writes.
func isBehind(in Instance) bool {
	outcome := in.Copies.Verdict().Outcome
	return compared(in) && (outcome == newest.Behind || outcome == newest.Awaits)
}

// barsPromotion reports whether a replica's position keeps it from being promoted. For the target of a switchover, an
// in-sync set decides that, whatever the positions that were sampled while the master stepped down.
func barsPromotion(g *fleet.InstanceGoal, in Instance) bool {
	return isBehind(in) && (!preferred(g, in) || in.owner(g) != roles.InSyncSet)
}

// mustBar reports whether a promotable replica is behind, or has not caught up and may not lead either. While a group
// forms, its replicas are promotable before their first sync, unless a stopped copy has keys and can start. A cluster
// elects no replica that has never synced.
func mustBar(g *fleet.InstanceGoal, in Instance) bool {
	r, pending := in.Redis, in.Memory.RaisePriority
	stoppedWithKeys := slices.ContainsFunc(in.Copies.Answers, func(a newest.Answer) bool { return a.Data && !a.Running && !a.Unavailable })
	forming := g.Seed != nil && !pending && r.LinkDownFor < 0 && !stoppedWithKeys
	if r.Priority == 0 || forming || g.Cluster != nil && linkTooOld(g, r.LinkDownFor) {
		return false
	}
	return barsPromotion(g, in) || pending && compared(in)
}

// mayLead reports whether a replica that is not eligible has the newest copy. One that is drained or awaits a module
// qualifies only if the group would otherwise have no master.
func mayLead(g *fleet.InstanceGoal, in Instance) bool {
	c, r := in.Copies, in.Redis
	switch own := c.Own(); {
	case !in.owner(g).Allows(roles.NewestCopy) || !compared(in) || own.Eligible ||
		r.Skipped && !own.Skipped || in.Unit.Stopping || c.Verdict().Outcome != newest.Leads:
		return false
	case g.Drained || r.AwaitsModules:
		return len(c.Absent()) == 0 && len(c.Leaders()) == 0
	}
	return in.Memory.RaisePriority || r.Priority > 0 && linkTooOld(g, r.LinkDownFor)
}

// leadsShardOfReplicas reports whether a replica must take over because its shard's servers follow each other. The
// cluster elects none of them, since no master has failed. Of equal copies, the first in the goal leads.
func leadsShardOfReplicas(g *fleet.InstanceGoal, in Instance) bool {
	c := in.Copies
	if in.Cluster == nil || !compared(in) || in.Redis.LinkUp || len(c.Absent()) > 0 || !cluster.OnlyReplicas(g.Cluster, in.Cluster.View) ||
		slices.ContainsFunc(c.Answers, func(a newest.Answer) bool { return a.Master || !a.Running }) {
		return false
	}
	first := slices.IndexFunc(c.Members, func(m fleet.Member) bool { return c.Decide(m.Node).Outcome == newest.Leads })
	return first >= 0 && c.Members[first].Node == c.Node
}

func elect(g *fleet.InstanceGoal, in Instance, now time.Time) []Step {
	r := in.Redis
	s := Step{Kind: Elect, Instance: g.ID, Priority: electedPriority, Elections: in.Memory.NoElections,
		Again: r.Priority == electedPriority, Reason: "it has the newest copy of the data, and no master is running"}
	if linkTooOld(g, r.LinkDownFor) {
		s.Master = r.Master
	}
	if g.Cluster != nil { // a master whose node has answered chooses its successor itself
		master, _ := in.Cluster.View.Node(in.Cluster.View.Self().Follows)
		if !master.Failed || len(in.Copies.Absent()) == 0 || now.Sub(in.Cluster.Asked) < promoteInterval {
			s.Master = fleet.Addr{}
		}
	}
	if s.Master == (fleet.Addr{}) && (s.Again || !in.Memory.RaisePriority) {
		return nil
	}
	return []Step{s}
}

// missedFirstWrites reports whether a replica that started promotable, while its group was empty, now lacks all data.
func missedFirstWrites(g *fleet.InstanceGoal, in Instance) bool {
	r := in.Redis
	return clientsWrote(g) && g.Cluster == nil && r.Role == fleet.RoleReplica && !r.LinkUp && !in.Memory.HadData && r.Priority != 0
}

// replaced reports whether the local sentinel still considers the master down. It polls a down
// master once a second, and would promote a replica whose priority is raised in between.
func replaced(g *fleet.InstanceGoal, f Facts) bool {
	return slices.ContainsFunc(g.Sentinels, func(m fleet.Member) bool {
		s := f.Instances[fleet.NewInstanceID(fleet.KindSentinel, g.Group, m.Addr.Port)].Sentinel
		return s != nil && s.Replaces
	})
}
