package shardfailover

import (
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// electionCooldown is the number of node timeouts after which any replica can win an election again
// (hazard R4).
const electionCooldown = 4

// Cluster is the reported state of a cluster.
type Cluster struct {
	health.Group
	state fleet.State
}

// ClusterOf returns the group's state, with no shards if it is not a cluster or is still starting. A
// cluster in its first verification is included, since it could never pass if a failover had put
// masters on one node.
func ClusterOf(state fleet.State, group string) Cluster {
	if rec := state.Groups[group]; rec.Cluster == nil || rec.Phase == fleet.PhaseStarting {
		return Cluster{}
	}
	return Cluster{assess.Cluster(state, group), state}
}

func (c Cluster) shard(number int) health.Shard {
	for _, s := range c.Shards {
		if s.Number == number {
			return s
		}
	}
	return health.Shard{}
}

// Owns reports whether the shard has a running master with slots. Only such shards vote or can fail
// over.
func Owns(s health.Shard) bool { return len(cluster.ReportOf(s.Master).Slots) > 0 }

// shows reports whether the agents have reported the new master.
func (c Cluster) shows(m Move) bool {
	s := c.shard(m.Shard)
	return s.Master != nil && s.Master.ID == m.ID
}

// Due returns the shards whose masters the request has yet to move.
func (c Cluster) Due(op fleet.Operation) (numbers []int) {
	if len(op.Cluster.Shards) == 0 {
		for _, s := range c.Shards {
			if Owns(s) && s.Master.Node == op.Node {
				numbers = append(numbers, s.Number)
			}
		}
		return numbers
	}
	return slices.DeleteFunc(slices.Clone(op.Cluster.Shards), func(number int) bool {
		m := c.shard(number).Master
		return m != nil && (m.ID == op.Cluster.To || m.Node == op.To || op.Node != "" && m.Node != op.Node)
	})
}

// Successors returns the promotable replicas that are not leaving. It ranks those that can be elected
// now first, then those on nodes with few masters. If the whole shard is leaving, its replicas stay
// as long as its master and qualify.
func (c Cluster) Successors(s health.Shard) []*health.Instance {
	successors := slices.DeleteFunc(slices.Clone(s.Servers), func(i *health.Instance) bool {
		leaves := slices.ContainsFunc(s.Members, func(member fleet.ShardMember) bool { return member.ID == i.ID && member.Leaves })
		return leaves && !s.Leaves || c.whyUnfit(s, i) != ""
	})
	rank := func(i *health.Instance) (n int) {
		if cluster.ReportOf(i).Stood || i.Report.Redis.AOFIncomplete {
			n = len(c.Shards)
		}
		for _, other := range c.Shards {
			if Owns(other) && other.Master.Node == i.Node {
				n++
			}
		}
		return n
	}
	slices.SortStableFunc(successors, func(a, b *health.Instance) int { return rank(a) - rank(b) })
	return successors
}

func (c Cluster) whyUnfit(s health.Shard, i *health.Instance) string {
	switch {
	case c.state.Drained(i.Node):
		return fmt.Sprintf("%s is drained; run redfleet undrain %[1]s first", i.Node)
	case !cluster.InSync(s, i):
		return i.Name() + " is not in sync with its master"
	case i.Report.Unit.Stopping:
		return i.Name() + " is being stopped"
	case i.Report.Redis.Skipped:
		return i.Name() + " has skipped writes, and needs a full sync"
	case i.Report.Redis.AwaitsModules:
		return i.Name() + " lacks a module that another server of its shard has"
	}
	return ""
}

// successor returns the replica to promote for op, or why there is none.
func (c Cluster) successor(op fleet.Operation, s health.Shard) (*health.Instance, string) {
	if op.To == "" && op.Cluster.To == "" {
		if successors := c.Successors(s); len(successors) > 0 {
			return successors[0], ""
		}
		return nil, "it has no available in-sync replica"
	}
	for _, i := range s.Servers {
		if i.ID == op.Cluster.To || i.Node == op.To {
			return i, c.whyUnfit(s, i)
		}
	}
	return nil, "it has no replica at " + op.To + op.Cluster.To
}

// Plan returns the shard's switchover, with Error set if it is not possible now. lasts is how long
// that error can persist in a healthy cluster, or 0 if waiting is not known to help.
func (c Cluster) Plan(op fleet.Operation, number int) (m Move, lasts time.Duration) {
	s := c.shard(number)
	not := func(why string) Move { return Move{Shard: number, Error: why} }
	switch {
	case s.Number == 0:
		return not("the cluster has no such shard"), 0
	case s.Master == nil:
		return not("it has no running master"), 0
	case !Owns(s):
		return not("it owns no slots, so it cannot hold an election"), 0
	case len(cluster.ReportOf(s.Master).Open) > 0:
		return not("it has open slots: " + cluster.ReportOf(s.Master).Open.Brief()), 0
	}
	if why := c.state.NoReturn(c.Spec.Name, s.Master.Node); why != "" && !slices.Contains(op.Force, fleet.ForceNoReturn) {
		return not(why), 0
	}
	to, why := c.successor(op, s)
	if why != "" {
		return not(why), 0
	}
	if cluster.ReportOf(to).Stood || cluster.ReportOf(s.Master).Replaced {
		return not("it failed over recently, and the engine does not allow another election yet"), electionCooldown * c.Spec.Cluster.NodeTimeout.Std()
	}
	if to.Report.Redis.AOFIncomplete && !s.Master.Report.Unit.Stopping { // a stopping master cannot wait
		return not(to.Name() + " has no complete append-only file yet"), reportTimeout
	}
	return Move{Shard: number, From: s.Master.Name(), To: to.Name(), ID: to.ID}, 0
}
