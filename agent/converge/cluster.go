package converge

import (
	"cmp"
	"time"

	"github.com/redfleet/redfleet/internal/fence"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/nodesconf"
	"github.com/redfleet/redfleet/internal/topology/cluster"
)

// The steps on an instance of a cluster.
const (
	// Promote has the replica at Master take over from an instance that is down.
	Promote Kind = "promote"
	// Meet tells an instance of the one at Master.
	Meet Kind = "meet"
	// ForgetNode has it forget the one in Peer, and Replicate follow that.
	ForgetNode Kind = "forget-node"
	Replicate  Kind = "replicate"
	// ResetReplica makes it an empty master.
	ResetReplica Kind = "reset-replica"
)

// askAgain is between two requests to a replica: each one ends the election that the one before began.
const askAgain = time.Second

// Cluster is what is known of an instance of a cluster.
type Cluster struct {
	// View is what it says while it runs, Keys whether it holds any. Meet are seats that answer and that it does not know.
	View nodesconf.View
	Keys bool
	Meet []fleet.Addr
	// Down is for the fence, BusOwner is as PortOwner, and Asked is when a replica was last asked to take over.
	Down     *fence.Cluster
	BusOwner string
	Asked    time.Time
}

// Seat is what an instance was when it was last seen, for the case that every nodes.conf is lost.
type Seat struct {
	// Slots and Epoch are its master's where it Follows one.
	Slots   string `json:"slots,omitempty"`
	Epoch   uint64 `json:"epoch,omitempty"`
	Follows string `json:"follows,omitempty"`
	// Stood and Replaced are as in its report, for an agent that starts anew.
	Stood    bool `json:"stood,omitempty"`
	Replaced bool `json:"replaced,omitempty"`
}

// Seen is what to remember after a look. One that was reset has forgotten what it was, and that is not taken over.
func (s Seat) Seen(goal *fleet.ClusterGoal, v nodesconf.View, r *fleet.ClusterReport) Seat {
	master, _ := v.Node(cmp.Or(r.Follows, r.ID))
	if r.ID != goal.ID || len(r.Missing) > 0 && len(master.Slots) == 0 {
		return s
	}
	return Seat{Slots: master.Slots.String(), Epoch: master.Epoch, Follows: r.Follows, Stood: r.Stood, Replaced: r.Replaced}
}

// View has the instance and its master; it is empty where nothing is remembered.
func (s Seat) View(id string) nodesconf.View {
	slots, err := fleet.ParseSlots(s.Slots)
	if s == (Seat{}) || err != nil {
		return nodesconf.View{}
	}
	v := nodesconf.View{Myself: id, Nodes: []nodesconf.Node{{ID: cmp.Or(s.Follows, id), Epoch: s.Epoch, Slots: slots}}}
	if s.Follows != "" {
		v.Nodes = append(v.Nodes, nodesconf.Node{ID: id, Replica: true, Follows: s.Follows})
	}
	return v
}

// lostFiles reports whether a server with peers has run and has no data files, not even empty ones. It may have
// taken writes that its agent never saw.
func lostFiles(g *fleet.InstanceGoal, in Instance) bool {
	return g.Config.Persistent() && len(in.Servers) > 0 && in.Memory.Started && in.Disk.Bytes == 0
}

// promote asks for the failover that the fence waits for.
func promote(g *fleet.InstanceGoal, in Instance, d fence.Decision, now time.Time) []Step {
	if d.Promote == (fleet.Addr{}) || now.Sub(in.Cluster.Asked) < askAgain {
		return nil
	}
	return []Step{{Kind: Promote, Instance: g.ID, Master: d.Promote, Takeover: d.Takeover, Migrating: d.Migrating,
		UnknownSlots: d.UnknownSlots, Again: in.Cluster.Asked.After(in.DownSince), Reason: d.Reason}}
}

// tend keeps a running instance in its seat.
func tend(g *fleet.InstanceGoal, in Instance) (steps []Step) {
	if in.Cluster == nil {
		return nil
	}
	for _, at := range in.Cluster.Meet {
		steps = append(steps, Step{Kind: Meet, Instance: g.ID, Master: at, Reason: "it does not know the instance at " + at.String()})
	}
	care := cluster.Tend(g.Cluster, in.Cluster.View, in.Cluster.Keys)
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

// followsOldAddress: a replica in a cluster cannot be told another address, and would take the data of whichever
// master comes to the old one. So it is started anew.
func followsOldAddress(g *fleet.InstanceGoal, in Instance) bool {
	if in.Cluster == nil {
		return false
	}
	seat, _, seated := g.Cluster.Seat(in.Cluster.View.Self().Follows)
	return seated && seat.Addr() != in.Redis.Master
}

// sameNodes: two starts have the same nodes.conf, or none.
func sameNodes(a, b *nodesconf.View) bool {
	return a == b || a != nil && b != nil && a.Format(nil) == b.Format(nil)
}
