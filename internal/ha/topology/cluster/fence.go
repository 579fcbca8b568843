package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/ha/fence"
)

const (
	// voteTimeout is how long a replica may wait for votes before taking over without them.
	voteTimeout = 2 * time.Second
	// failoverGrace is how long past two node timeouts a master with data awaits a failover.
	failoverGrace = 10 * time.Second
)

// RuleNoSlots starts the master of a shard that has no slots.
const RuleNoSlots = "no-slots"

// First is like Return, but blocks an instance whose data did not come from this cluster.
func (t Topology) First(c fence.Case) fence.Decision {
	inherits := c.Seed != nil && !c.Seed.Fresh // the cluster is created over the data of a removed one
	if c.Self.HasData && !c.Cluster.FromFile && !inherits {
		return fence.Hold("foreign-data", "it has never run in this cluster, but has data that a sync would wipe: move the data files "+
			"out of its directory")
	}
	c.Self.HadData = c.Self.HadData || c.Seed == nil || !c.Cluster.FromFile && shardHasRun(c.Cluster) // its shard may have been written to without it
	return t.Return(c)
}

// shardHasRun reports whether every instance of the shard has answered on the bus before. Clients can write to a shard
// before the coordinator records that the cluster is formed.
func shardHasRun(cl *fence.Cluster) bool {
	_, shard := cl.Goal.Own()
	return !slices.ContainsFunc(shard.Members, func(s fleet.ShardMember) bool {
		return !slices.ContainsFunc(cl.Peers, func(v nodesconf.View) bool {
			n, _ := v.Node(s.ID)
			return n.Answered
		})
	})
}

// Return decides whether an instance may start, and regenerates its nodes.conf. The first matching rule applies, after
// wrong-address, port-in-use and the rule foreign-data of First:
//
//   - foreign-cluster blocks an instance whose nodes.conf belongs to another.
//   - replaced blocks it if the cluster has forgotten it and has a newer member.
//   - no-view blocks it until peers respond, if its previous role or slots cannot be determined.
//   - follow starts it as a replica if another instance is the shard's master. data-wins blocks it instead if it has
//     data, while that master is empty and has a different replication history.
//   - no-slots starts it as master if the shard has no slots and no other master.
//   - no-data blocks the shard's only server if it has lost its directory.
//   - open-slots starts it as master with its migrating slots open, if the AOF is complete and it is not yet marked as
//     failed.
//   - no-empty-master, newer-data and await-newest block a former master whose copy may not lead (fence.AwaitNewest), and
//     let a newer replica take over. Without slots, it first waits for every master, because one may have been migrating
//     to it.
//   - await-failover lets an eligible replica take over, and waits for that at most two node timeouts plus 10 s.
//   - seed starts an initial master of a forming cluster.
//   - no-majority blocks it while most shards are unreachable, as is a replica that may have taken over.
//   - await-newest blocks it for two node timeouts plus 10 s if a replica's node has not answered, unless its AOF is
//     complete.
//   - as-it-was starts a former master that no replica can replace.
func (Topology) Return(c fence.Case) fence.Decision {
	cl := c.Cluster
	switch {
	case cl.Foreign != "":
		return fence.Hold("foreign-cluster", fmt.Sprintf("its nodes.conf belongs to another instance (%s): move the files out of its "+
			"directory, and it starts empty", cl.Foreign))
	case wasReplaced(cl):
		return fence.Hold("replaced", "the cluster has replaced it while this node was offline: waiting for the agent to get its new goal")
	case cl.Own.Myself == "" && len(cl.Peers) == 0 && c.Seed == nil && !restartsEmpty(c):
		return fence.Hold("no-view", "its previous role is unknown, and no other instance of the cluster is responding: bring one back")
	}
	v := knownView(c)
	_, shard := cl.Goal.Own()
	if n, found := unlistedSuccessor(cl, v); found {
		reason := fmt.Sprintf("%s has taken over shard %d, and this node's goal does not list it yet", n.Addr, shard.Number)
		return with(fence.Follow(c, "follow", n.Addr, reason), asReplica(v, n.ID))
	}
	if master, follows := replaces(shard, v, cl.Own.Self()); follows {
		return follow(c, v, master)
	}
	v = asMaster(cl, v)
	if len(v.Self().Slots)+len(v.Importing) == 0 {
		return withoutSlots(c, v)
	}
	return with(asOwner(c, v), v)
}

// unlistedSuccessor finds an unlisted master of the slots that the instance served or replicated, if no listed one is left.
func unlistedSuccessor(cl *fence.Cluster, v nodesconf.View) (nodesconf.Node, bool) {
	_, shard := cl.Goal.Own()
	_, owns := owner(shard, v)
	was, _ := cl.Own.Node(cmp.Or(cl.Own.Self().Follows, cl.Own.Myself))
	for _, n := range v.Nodes {
		if !owns && unlisted(cl.Goal, n) && len(n.Slots.Common(was.Slots)) > 0 {
			return n, true
		}
	}
	return nodesconf.Node{}, false
}

// with attaches v as the nodes.conf if d allows the start.
func with(d fence.Decision, v nodesconf.View) fence.Decision {
	if d.Start {
		d.Nodes = &v
	}
	return d
}

func follow(c fence.Case, v nodesconf.View, master string) fence.Decision {
	member, shard, _ := c.Cluster.Goal.Member(master)
	return with(fence.Follow(c, "follow", member.Addr(), fmt.Sprintf("the master of shard %d is %s", shard.Number, member.Name())), asReplica(v, master))
}

// withoutSlots decides for the master of a new or emptied shard. A master that starts with keys
// claims or imports their slots, so a replica of another shard restarts as a replica until Tend
// resets it.
func withoutSlots(c fence.Case, v nodesconf.View) fence.Decision {
	_, shard := c.Cluster.Goal.Own()
	was := c.Cluster.Own.Self()
	if _, other, isMember := c.Cluster.Goal.Member(was.Follows); isMember && c.Self.HasData {
		if n, owns := owner(other, v); owns {
			return follow(c, v, n.ID)
		}
	}
	if !covered(v) && (was.Replica || !c.Cluster.FromFile) {
		return fence.Hold("no-view", "some slots have no known owner and may belong to this server: bring the other instances back; if "+
			"all are running, run redfleet cluster repair")
	}
	silent := func(n nodesconf.Node) bool {
		_, answers := viewOf(c.Cluster.Peers, n.ID)
		return len(n.Slots) > 0 && !answers
	}
	if !c.Self.HasData && slices.ContainsFunc(c.Servers, hasKeys) && slices.ContainsFunc(v.Nodes, silent) {
		return fence.Hold("no-empty-master", "its replica has keys, which may be from an interrupted slot move: waiting for every master to respond")
	}
	return with(fence.Start(RuleNoSlots, fleet.Addr{}, fmt.Sprintf("shard %d has no slots and no other master", shard.Number)), v)
}

// replaces returns the shard member that the instance must replicate from, if any. Two members with
// disjoint slots result from a manual change and have different keys, so neither is demoted.
func replaces(s fleet.Shard, v nodesconf.View, was nodesconf.Node) (master string, follows bool) {
	if self := v.Self(); self.Replica {
		return self.Follows, true
	}
	n, owns := owner(s, v)
	return n.ID, owns && n.ID != v.Myself && (len(was.Slots) == 0 || len(n.Slots.Common(was.Slots)) > 0)
}

// asOwner decides for an instance that is believed to own or import slots.
func asOwner(c fence.Case, v nodesconf.View) fence.Decision {
	_, shard := c.Cluster.Goal.Own()
	if _, lost := fence.Unmounted(c); lost {
		return fence.Hold(fence.RuleNoData, fmt.Sprintf("it is the only server of shard %d, and its data directory is missing: mount its disk, "+
			"or put a backup there as dump.rdb; to continue without any of its keys, see redfleet status", shard.Number))
	}
	own, leaders := c.Copies.Own(), c.Copies.Leaders()
	noPosition := own.Unrecorded || len(c.Copies.Voters) == 0
	hasDurableData := c.Self.HasData && !c.Self.Volatile
	complete := !c.Self.Rebooted && (own.Complete || noPosition && hasDurableData)
	if len(c.Cluster.Own.Open()) > 0 && complete && !failed(c) {
		return fence.Start("open-slots", fleet.Addr{}, "it stopped during a slot move; its files have all keys and the state of the "+
			"move, which a replica may lack")
	}
	leads := func(s fence.ServerView) bool {
		return slices.Contains(leaders, s.Addr) || len(c.Copies.Voters) == 0 && hasKeys(s)
	}
	if d, held := fence.AwaitAnswered(c); held {
		if !c.Self.HasData {
			d.Reason += fmt.Sprintf("; if no copy of shard %d is left, its keys are lost: see redfleet status", shard.Number)
		}
		leaders, d.Promote = append(leaders, d.Promote), fleet.Addr{}
		if len(c.Copies.Absent()) > 0 {
			leaders = append(leaders, newestByOffset(c))
		}
		return promote(d, c, v, leads)
	}
	inSync := func(s fence.ServerView) bool {
		return (leads(s) || len(c.Copies.Voters) == 0) && s.LinkDownFor >= 0 && !barred(c, s)
	}
	_, able := bestReplica(c, inSync)
	waits := c.DownFor < 2*c.Cluster.Goal.Cluster.NodeTimeout.Std()+failoverGrace
	switch {
	case able && waits:
		return promote(fence.Hold("await-failover", "it was its shard's master: waiting for an in-sync replica to take over"), c, v, inSync)
	case c.Seed != nil && !c.Self.Ran:
		return fence.Start("seed", fleet.Addr{}, fmt.Sprintf("placed as the initial master of shard %d", shard.Number))
	case !c.Forced && !allAnswer(c) && !mostShards(c, v, covered):
		return fence.Hold(fence.RuleNoMajority, "it was its shard's master, and an unreachable replica may have taken over: bring back "+
			"that replica, or one instance each in a majority of the shards")
	}
	if d, held := fence.AwaitNewest(c, waits && !complete); held {
		return d
	}
	return fence.Start("as-it-was", fleet.Addr{}, "it was its shard's master, and no replica can take over")
}

func hasKeys(s fence.ServerView) bool { return s.Keys > 0 }

// newestByOffset returns the server with the newest copy, if that is clear without any agent: the instance has lost its
// own copy, and all others have the same history.
func newestByOffset(c fence.Case) fleet.Addr {
	differs := func(s fence.ServerView) bool { return !s.Answered || s.Loading || s.ReplID != c.Servers[0].ReplID }
	if _, lost := fence.LostData(c); !lost || c.Copies.Own().Known() || slices.ContainsFunc(c.Servers, differs) {
		return fleet.Addr{}
	}
	return slices.MaxFunc(c.Servers, func(a, b fence.ServerView) int { return cmp.Compare(a.Offset, b.Offset) }).Addr
}

// promote chooses the replica that replaces a blocked master. It uses TAKEOVER if votes are
// unavailable or overdue. The master is known to be down, so only another replica could become a
// second master. TAKEOVER is also used in two other cases:
//
//   - A recently elected replica would reuse its votes and get too low an epoch (hazard R4).
//   - Open slots must be restored before a client requests a moved key, which rules out waiting for
//     votes.
//
// TAKEOVER is not used if the replica would claim slots that its shard gave away, which voters
// would reject.
func promote(d fence.Decision, c fence.Case, v nodesconf.View, fit func(fence.ServerView) bool) fence.Decision {
	view, found := bestReplica(c, fit)
	if !found {
		return d
	}
	member, _, _ := c.Cluster.Goal.Member(view.Myself)
	claims, _ := view.Node(v.Myself)
	votes := len(claims.Slots) > 0 && c.DownFor < voteTimeout && !c.Cluster.Promoted && len(v.Migrating) == 0 &&
		mostShards(c, v, func(p nodesconf.View) bool { return len(p.Self().Slots) > 0 })
	d.Promote = member.Addr()
	unrivaled := allAnswer(c) || c.WithoutAbsent && mostShards(c, v, covered)
	d.Takeover = !votes && unrivaled && len(claims.Slots.Without(v.Self().Slots)) == 0
	d.Migrating, d.UnknownSlots = v.Migrating, v.Self().Slots.Without(claims.Slots)
	return d
}

// barred reports whether a replica's agent has barred it from elections, because it is behind or lacks a module of its
// master. A forced failover would ignore the bar.
func barred(c fence.Case, s fence.ServerView) bool {
	return s.Priority == 0 && slices.ContainsFunc(c.Cluster.Peers, func(v nodesconf.View) bool {
		member, _, _ := c.Cluster.Goal.Member(v.Myself)
		return member.Addr() == s.Addr && v.Self().NoFailover
	})
}

// bestReplica returns the view of the most advanced replica that satisfies fit. One that is barred comes last.
func bestReplica(c fence.Case, fit func(fence.ServerView) bool) (best nodesconf.View, found bool) {
	_, shard := c.Cluster.Goal.Own()
	servers := slices.Clone(c.Servers)
	slices.SortStableFunc(servers, func(a, b fence.ServerView) int {
		return cmp.Or(cmp.Compare(b.Offset, a.Offset), cmp.Compare(b.Keys, a.Keys))
	})
	complete := slices.DeleteFunc(slices.Clone(servers), func(s fence.ServerView) bool { return barred(c, s) })
	for _, s := range append(complete, servers...) {
		for _, member := range shard.Members {
			if view, _ := viewOf(c.Cluster.Peers, member.ID); member.Addr() == s.Addr && s.Answered && view.Self().Follows == c.Cluster.Goal.ID && fit(s) {
				return view, true
			}
		}
	}
	return best, false
}

// failed reports whether most masters flagged the instance as failed, which starts an election.
func failed(c fence.Case) bool {
	return slices.ContainsFunc(c.Cluster.Peers, func(v nodesconf.View) bool {
		n, _ := v.Node(c.Cluster.Goal.ID)
		return n.Failed
	})
}

// allAnswer reports whether all other servers of the shard responded.
func allAnswer(c fence.Case) bool {
	own, shard := c.Cluster.Goal.Own()
	return !slices.ContainsFunc(shard.Members, func(s fleet.ShardMember) bool {
		_, answers := viewOf(c.Cluster.Peers, s.ID)
		return s != own && !answers
	})
}

// mostShards reports whether most shards with slots have a responding peer that satisfies such.
func mostShards(c fence.Case, v nodesconf.View, such func(nodesconf.View) bool) bool {
	voters, matching := 0, 0
	for _, s := range c.Cluster.Goal.Shards {
		if _, owns := owner(s, v); !owns {
			continue
		}
		voters++
		if slices.ContainsFunc(c.Cluster.Peers, func(p nodesconf.View) bool { return s.Has(p.Myself) && such(p) }) {
			matching++
		}
	}
	return matching >= fleet.Majority(voters)
}
