package converge

import (
	"cmp"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// Steps for cluster instances.
const (
	// Promote makes the replica at Master take over from a stopped instance.
	Promote Kind = "promote"
	// Meet introduces the instance to the node at Master.
	Meet Kind = "meet"
	// ForgetNode makes the instance forget Peer, and Replicate makes it a replica of Peer.
	ForgetNode Kind = "forget-node"
	Replicate  Kind = "replicate"
	// ResetReplica turns a replica into an empty master.
	ResetReplica Kind = "reset-replica"
)

// promoteInterval is the minimum interval between promotion requests. Each aborts the previous election.
const promoteInterval = time.Second

// electionTimeout is how long Redis continues a manual failover.
const electionTimeout = 5 * time.Second

// Cluster holds the facts specific to a cluster instance.
type Cluster struct {
	// View and Keys describe a running instance. Meet lists the responding members that it does not
	// know.
	View nodesconf.View
	Keys bool
	Meet []fleet.Addr
	// FellBehind is the new value of Memory.FellBehind.
	FellBehind string
	// Down is the fence's input, BusOwner is PortOwner for the cluster bus, and Asked is the time
	// of the last promotion request.
	Down     *fence.Cluster
	BusOwner string
	Asked    time.Time
}

// ClusterRole is an instance's last observed cluster role, kept in case every nodes.conf is lost.
type ClusterRole struct {
	// For a replica, Slots and Epoch are its master's.
	Slots   string `json:"slots,omitempty"`
	Epoch   uint64 `json:"epoch,omitempty"`
	Follows string `json:"follows,omitempty"`
	// Stood and Replaced preserve those report fields across agent restarts.
	Stood    bool `json:"stood,omitempty"`
	Replaced bool `json:"replaced,omitempty"`
}

// Seen returns c updated from an observation. It ignores an instance that was reset and has lost
// its role.
func (c ClusterRole) Seen(goal *fleet.ClusterGoal, v nodesconf.View, r *fleet.ClusterReport) ClusterRole {
	master, _ := v.Node(cmp.Or(r.Follows, r.ID))
	if r.ID != goal.ID || len(r.Missing) > 0 && len(master.Slots) == 0 {
		return c
	}
	return ClusterRole{Slots: master.Slots.String(), Epoch: master.Epoch, Follows: r.Follows, Stood: r.Stood, Replaced: r.Replaced}
}

// View returns a view of the instance and its master, which is empty if c is zero.
func (c ClusterRole) View(id string) nodesconf.View {
	slots, err := fleet.ParseSlots(c.Slots)
	if c == (ClusterRole{}) || err != nil {
		return nodesconf.View{}
	}
	v := nodesconf.View{Myself: id, Nodes: []nodesconf.Node{{ID: cmp.Or(c.Follows, id), Epoch: c.Epoch, Slots: slots}}}
	if c.Follows != "" {
		v.Nodes = append(v.Nodes, nodesconf.Node{ID: id, Replica: true, Follows: c.Follows})
	}
	return v
}

// lostFiles reports whether a server with peers has run and has no data files, not even empty ones. It may have
// taken writes that its agent never saw.
func lostFiles(g *fleet.InstanceGoal, in Instance) bool {
	return g.Config.Persistent() && len(in.Servers) > 0 && in.Memory.Started && in.Disk.Bytes == 0
}

// promote plans the failover that the fence is waiting for.
func promote(g *fleet.InstanceGoal, in Instance, d fence.Decision, now time.Time) []Step {
	switch {
	case d.Promote == fleet.Addr{}:
		return nil
	case in.Cluster == nil:
		return []Step{{Kind: Promote, Instance: g.ID, Master: d.Promote, Priority: electedPriority, Reason: d.Reason}}
	case now.Sub(in.Cluster.Asked) < promoteInterval:
		return nil
	}
	return []Step{{Kind: Promote, Instance: g.ID, Master: d.Promote, Takeover: d.Takeover, Migrating: d.Migrating,
		UnknownSlots: d.UnknownSlots, Again: in.Cluster.Asked.After(in.DownSince), Reason: d.Reason}}
}

// holdDuringElection blocks a start as master while a requested promotion can still succeed. The request cannot be
// withdrawn, and a replica that answers late, or changes its role between two queries, looks unable to take over.
func holdDuringElection(in Instance, d fence.Decision, now time.Time) fence.Decision {
	if in.Cluster == nil || !d.Start || d.Follow != (fleet.Addr{}) {
		return d
	}
	requested := in.Cluster.Asked.After(in.DownSince) && now.Sub(in.Cluster.Asked) < electionTimeout
	if requested && slices.ContainsFunc(in.Servers, func(s fence.ServerView) bool { return !s.Gone }) {
		return fence.Hold("await-failover", "it was its shard's master: waiting for the result of the failover that it requested")
	}
	return d
}

// planClusterRepair plans the repairs that keep a running instance in its assigned shard and role.
func planClusterRepair(g *fleet.InstanceGoal, in Instance) (steps []Step) {
	if in.Cluster == nil {
		return nil
	}
	for _, at := range in.Cluster.Meet {
		steps = append(steps, Step{Kind: Meet, Instance: g.ID, Master: at, Reason: "it does not know the instance at " + at.String()})
	}
	care := cluster.Corrections(g.Cluster, in.Cluster.View, in.Cluster.Keys)
	add := func(k Kind, id string) {
		steps = append(steps, Step{Kind: k, Instance: g.ID, Peer: fleet.Member{ID: id}, Reason: care.Reason})
	}
	for _, id := range care.Forget {
		add(ForgetNode, id)
	}
	if care.Replicate != "" {
		add(Replicate, care.Replicate)
	}
	if care.Reset {
		add(ResetReplica, "")
	}
	if care.Restart {
		add(EndStranded, "")
	}
	return steps
}

// followsOldAddress reports whether a cluster replica uses its master's old address. It needs a
// restart: it cannot be repointed, and would sync from any master that appears there.
func followsOldAddress(g *fleet.InstanceGoal, in Instance) bool {
	if in.Cluster == nil {
		return false
	}
	member, _, isMember := g.Cluster.Member(in.Cluster.View.Self().Follows)
	return isMember && member.Addr() != in.Redis.Master
}

// sameNodes reports whether a and b yield the same nodes.conf, or are both nil.
func sameNodes(a, b *nodesconf.View) bool {
	return a == b || a != nil && b != nil && a.Format(nil) == b.Format(nil)
}
