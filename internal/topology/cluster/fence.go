package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fence"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/nodesconf"
)

const (
	// linkMargin: a replica tells in whole seconds for how long it has had no link.
	linkMargin = 2 * time.Second
	// votesWithin is how long a replica may take to get the votes, before it takes over without them.
	votesWithin = 2 * time.Second
	// failoverWithin is how long a master with its data waits beyond two node timeouts for a failover that does not come.
	failoverWithin = 10 * time.Second
)

// First decides as Return does, but that data which the cluster has not brought is never taken in.
func (t Topology) First(c fence.Case) fence.Decision {
	inherits := c.Seed != nil && !c.Seed.Fresh // the cluster is created over the data of a removed one
	if c.Self.HasData && !c.Cluster.FromFile && !inherits {
		return fence.Hold("foreign-data", "it never ran in this cluster, and its folder holds data, which a sync would wipe: move the data files out of its folder")
	}
	c.Self.HadData = c.Self.HadData || c.Seed == nil || !c.Cluster.FromFile && shardHasRun(c.Cluster) // its shard may have been written to without it
	return t.Return(c)
}

// shardHasRun reports whether every instance of the shard has answered on the bus before. Clients can write to a shard
// before the coordinator records that the cluster is formed.
func shardHasRun(cl *fence.Cluster) bool {
	_, shard := cl.Goal.Own()
	return !slices.ContainsFunc(shard.Seats, func(s fleet.Seat) bool {
		return !slices.ContainsFunc(cl.Peers, func(v nodesconf.View) bool {
			n, _ := v.Node(s.ID)
			return n.Answered
		})
	})
}

// Return decides with which nodes.conf an instance starts. It is written anew for each start.
func (Topology) Return(c fence.Case) fence.Decision {
	cl := c.Cluster
	switch {
	case cl.Foreign != "":
		return fence.Hold("foreign-cluster", fmt.Sprintf("its nodes.conf is that of %s, another instance than its seat has: move the folder's files away, and it starts empty", cl.Foreign))
	case cl.Own.Myself == "" && len(cl.Peers) == 0 && c.Seed == nil:
		return fence.Hold("no-view", "nothing here says what it was, and no other instance of the cluster answers: bring one back")
	}
	v := known(c)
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

// with gives a start its nodes.conf.
func with(d fence.Decision, v nodesconf.View) fence.Decision {
	if d.Start {
		d.Nodes = &v
	}
	return d
}

func follow(c fence.Case, v nodesconf.View, master string) fence.Decision {
	seat, shard, _ := c.Cluster.Goal.Seat(master)
	return with(fence.Follow(c, "follow", seat.Addr(), fmt.Sprintf("the master of shard %d is %s", shard.Number, seat.Name())), asReplica(v, master))
}

// withoutSlots decides for the master of a shard that is new, or has given all away. A master that starts with keys
// claims their slots, or imports them: so a copy of another shard goes on as that, until Tend has it emptied.
func withoutSlots(c fence.Case, v nodesconf.View) fence.Decision {
	_, shard := c.Cluster.Goal.Own()
	was := c.Cluster.Own.Self()
	if _, other, seated := c.Cluster.Goal.Seat(was.Follows); seated && c.Self.HasData {
		if n, owns := owner(other, v); owns {
			return follow(c, v, n.ID)
		}
	}
	if !covered(v) && (was.Replica || !c.Cluster.FromFile) {
		return fence.Hold("no-view", "some slots have no owner that it can learn of, and may be its own: bring the other instances back; where all run: redfleet cluster repair")
	}
	return with(fence.Start("no-slots", fleet.Addr{}, fmt.Sprintf("shard %d has no slots, and no other master", shard.Number)), v)
}

// replaces finds the seat that the instance has to follow. One that has slots beside it, and none that were its own, has
// other keys: somebody made it so by hand, and neither gives way.
func replaces(s fleet.Shard, v nodesconf.View, was nodesconf.Node) (master string, follows bool) {
	if self := v.Self(); self.Replica {
		return self.Follows, true
	}
	n, owns := owner(s, v)
	return n.ID, owns && n.ID != v.Myself && (len(was.Slots) == 0 || len(n.Slots.Common(was.Slots)) > 0)
}

// asOwner decides for one that owns or imports slots, as far as anybody knows.
func asOwner(c fence.Case, v nodesconf.View) fence.Decision {
	_, shard := c.Cluster.Goal.Own()
	if d, lost := fence.LostData(c); lost {
		d.Reason += fmt.Sprintf("; where no copy of shard %d is left: redfleet cluster repair", shard.Number)
		return promote(d, c, v, hasKeys)
	}
	if _, lost := fence.Unmounted(c); lost {
		return fence.Hold("no-data", fmt.Sprintf("it is the only server of shard %d, and its folder is gone with its data: mount its disk, or put a backup there as dump.rdb; "+
			"to go on without that data: redfleet cluster repair", shard.Number))
	}
	if by, outrun := fence.Outrun(c); outrun {
		return promote(fence.Hold("newer-data", fmt.Sprintf("%s has more than its snapshot: waiting until that one is master", by)), c, v, hasKeys)
	}
	inStep := func(s fence.ServerView) bool {
		return s.LinkDownFor >= 0 && s.LinkDownFor-linkMargin <= c.Cluster.Unwritten
	}
	_, able := heir(c, inStep)
	waits := c.DownFor < 2*c.Cluster.Goal.Cluster.NodeTimeout.Std()+failoverWithin
	switch {
	case len(c.Cluster.Own.Open()) > 0 && !c.Self.Volatile && !c.Self.Rebooted && !failed(c):
		return fence.Start("open-slots", fleet.Addr{}, "slots were moving when it ended; its files have every key and say which slots, and a replica may have neither")
	case able && (c.Self.Volatile || waits):
		return promote(fence.Hold("await-failover", "it was its shard's master, and a replica that was in step takes over"), c, v, inStep)
	case c.Seed != nil && !c.Self.Ran:
		return fence.Start("seed", fleet.Addr{}, fmt.Sprintf("placed as the first master of shard %d", shard.Number))
	case !c.Forced && !allAnswer(c) && !mostShards(c, v, covered):
		return fence.Hold(fence.RuleNoMajority, "it was its shard's master, and a replica that does not answer may have taken over: bring that back, or an instance of most shards")
	}
	if other, may := fence.MayHaveMore(c); may {
		return behind(c, v, other)
	}
	if c.Self.Behind && !c.Self.Rebooted && !allAnswer(c) && waits {
		return fence.Hold("maybe-newer-data", lacks+": waiting a while for a replica that does not answer")
	}
	return fence.Start("as-it-was", fleet.Addr{}, "it was its shard's master, and no replica can take over")
}

const lacks = "its files lack what came since its last full sync"

// behind holds a master whose files lack what came since its last full sync. Where it has one replica, they are a copy of
// what that had.
func behind(c fence.Case, v nodesconf.View, other fleet.Addr) fence.Decision {
	if _, shard := c.Cluster.Goal.Own(); len(shard.Seats) == 2 {
		return promote(fence.Hold("newer-data", fmt.Sprintf("%s: waiting until %s is master", lacks, other)), c, v, hasKeys)
	}
	return fence.Hold("maybe-newer-data", fmt.Sprintf("%s, and %s has data that may be newer: have a replica take over (redfleet cluster repair), "+
		"or stop them until this one has started", lacks, other))
}

func hasKeys(s fence.ServerView) bool { return s.Keys > 0 }

// promote names the replica that takes over from a master that is held. It needs no votes where they cannot be had, or did
// not come: the master is known to be down, and so only a second replica could be a second master. The voters would
// also have refused one that claims slots which its shard has given away. A replica that was elected a moment ago would count
// those votes again, and take over under an epoch that is too low (hazard R4). And only one that does not wait for votes can be
// told of open slots before a client asks for a key that has moved.
func promote(d fence.Decision, c fence.Case, v nodesconf.View, fit func(fence.ServerView) bool) fence.Decision {
	says, found := heir(c, fit)
	if !found {
		return d
	}
	seat, _, _ := c.Cluster.Goal.Seat(says.Myself)
	claims, _ := says.Node(v.Myself)
	votes := len(claims.Slots) > 0 && c.DownFor < votesWithin && !c.Cluster.Promoted && len(v.Migrating) == 0 &&
		mostShards(c, v, func(p nodesconf.View) bool { return len(p.Self().Slots) > 0 })
	d.Promote, d.Takeover = seat.Addr(), !votes && allAnswer(c) && len(claims.Slots.Without(v.Self().Slots)) == 0
	d.Migrating, d.UnknownSlots = v.Migrating, v.Self().Slots.Without(claims.Slots)
	return d
}

// heir is the view of the fit replica that has come furthest.
func heir(c fence.Case, fit func(fence.ServerView) bool) (best nodesconf.View, found bool) {
	_, shard := c.Cluster.Goal.Own()
	servers := slices.Clone(c.Servers)
	slices.SortStableFunc(servers, func(a, b fence.ServerView) int {
		return cmp.Or(cmp.Compare(b.Offset, a.Offset), cmp.Compare(b.Keys, a.Keys))
	})
	for _, s := range servers {
		for _, seat := range shard.Seats {
			if says, _ := viewOf(c.Cluster.Peers, seat.ID); seat.Addr() == s.Addr && s.Answered && says.Self().Follows == c.Cluster.Goal.ID && fit(s) {
				return says, true
			}
		}
	}
	return best, false
}

// failed: most masters count it as failed, so that its replicas stand for election.
func failed(c fence.Case) bool {
	return slices.ContainsFunc(c.Cluster.Peers, func(v nodesconf.View) bool {
		n, _ := v.Node(c.Cluster.Goal.ID)
		return n.Failed
	})
}

// allAnswer: every other server of its shard has said what it is.
func allAnswer(c fence.Case) bool {
	own, shard := c.Cluster.Goal.Own()
	return !slices.ContainsFunc(shard.Seats, func(s fleet.Seat) bool {
		_, answers := viewOf(c.Cluster.Peers, s.ID)
		return s != own && !answers
	})
}

// mostShards: more than half of the shards that vote, which are those with slots, have such an instance that answers.
func mostShards(c fence.Case, v nodesconf.View, such func(nodesconf.View) bool) bool {
	voters, heard := 0, 0
	for _, s := range c.Cluster.Goal.Shards {
		if _, owns := owner(s, v); !owns {
			continue
		}
		voters++
		if slices.ContainsFunc(c.Cluster.Peers, func(p nodesconf.View) bool { return s.Has(p.Myself) && such(p) }) {
			heard++
		}
	}
	return heard >= fleet.Majority(voters)
}
