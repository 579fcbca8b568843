package assess

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/redfleet/redfleet/coordinator/elect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
	"github.com/redfleet/redfleet/internal/text"
)

// shard is a cluster shard viewed as a single-master group.
type shard struct {
	fleet.Shard
	*view
}

// Cluster returns a cluster's current state with conflicting reports resolved. For other
// topologies, the result has no shards.
func Cluster(state fleet.State, name string) health.Group {
	g, _ := specOf(state, name)
	return newView(state, g).now
}

// buildShards builds the view of a cluster. Liveness is determined cluster-wide, and masters per shard.
func (v *view) buildShards(l *fleet.Layout) {
	v.g = l.Into(v.g)
	v.g.Nodes = l.OccupiedNodes()
	for _, shardMember := range l.Members() {
		m := v.member(shardMember.Node, fleet.KindRedis, shardMember.Port)
		m.myid = shardMember.ID
		v.servers = append(v.servers, m)
	}
	v.weighEvidence()
	v.findErrorReplies()
	for _, s := range l.Shards {
		part := &view{fleetState: v.fleetState, g: v.g, rec: v.rec, site: v.site,
			servers: filter(v.servers, func(m *member) bool { return s.Has(m.myid) })}
		part.g.Nodes = nodesOf(part.servers)
		part.findOwner()
		v.shards = append(v.shards, shard{s, part})
	}
	v.now = v.health()
	v.now.Moving = v.fleetState.MovesSlots(v.g.Name)
	v.now.Changing = slices.ContainsFunc(live(v.servers), func(m *member) bool { return v.fleetState.Now.Sub(m.at) < linkLossGrace })
	for _, s := range v.shards {
		s.now = s.health()
		all := slices.DeleteFunc(slices.Clone(v.now.Servers), func(i *health.Instance) bool { return !s.Has(i.ID) })
		one := health.Shard{Shard: s.Shard, Servers: all, Advised: v.needsMaster(s) && (v.awaitsOperator(s) || s.awaitingData() != nil)}
		if s.master != nil {
			one.Master = all[slices.Index(s.servers, s.master)]
		}
		v.now.Shards = append(v.now.Shards, one)
	}
}

// findOwner picks a shard's master among the claimants, preferring a slot owner and then the
// highest config epoch.
func (v *view) findOwner() {
	v.claims = filter(live(v.servers), func(m *member) bool { return m.inst.Redis.Role == fleet.RoleMaster })
	weight := func(m *member) []uint64 {
		report := cluster.ReportOf(m.health())
		return []uint64{uint64(min(1, len(report.Slots))), report.Epoch}
	}
	if len(v.claims) > 0 {
		v.master = slices.MaxFunc(v.claims, func(a, b *member) int { return slices.Compare(weight(a), weight(b)) })
	}
}

// mastersSplitSlots reports whether each master of a shard has slots that no other one claims. None of them will be demoted.
func (v *view) mastersSplitSlots() bool {
	var claimed fleet.Slots
	for _, m := range v.claims {
		slots := cluster.ReportOf(m.health()).Slots
		if len(slots) == 0 || len(claimed.Common(slots)) > 0 {
			return false
		}
		claimed = claimed.With(slots)
	}
	return true
}

// unreportedMaster explains shards that have no master in the reports although they have one. It returns "" if there are
// none, or if a shard lacks a master for another reason.
func (v *view) unreportedMaster() (why string) {
	for _, s := range v.shards {
		if s.master != nil || s.Leaves {
			continue
		}
		if why = v.whyUnreported(s); why == "" {
			break
		}
	}
	return why
}

// whyUnreported explains how a shard can have a master although no report shows one, or returns "".
func (v *view) whyUnreported(s shard) string {
	silent := filter(s.servers, func(m *member) bool { return !m.up })
	switch {
	case slices.ContainsFunc(live(s.servers), s.justDemoted), len(live(s.servers)) > 0 && slices.ContainsFunc(silent, s.justLeft):
		return fmt.Sprintf("shard %d has failed over, and its new master has not reported its role yet.", s.Number)
	case slices.ContainsFunc(silent, v.isSlow) && !slices.ContainsFunc(silent, v.isLostMaster):
		return fmt.Sprintf("the master of shard %d is slow or blocked: it is not responding to its agent, but no other server considers it failed.", s.Number)
	}
	return ""
}

// isLostMaster reports whether another server of the cluster takes m for the owner of slots, and does not reach it.
func (v *view) isLostMaster(m *member) bool {
	return slices.ContainsFunc(live(v.servers), func(o *member) bool {
		return slices.Contains(cluster.ReportOf(o.health()).LostMasters, m.myid)
	})
}

// needsMaster reports whether a shard has neither a master with slots nor one that is only missing from the reports.
func (v *view) needsMaster(s shard) bool {
	if s.master != nil {
		return len(cluster.ReportOf(s.master.health()).Slots) == 0
	}
	return v.whyUnreported(s) == ""
}

// justDemoted reports whether m has just begun to follow an instance whose report says that it follows m.
func (v *view) justDemoted(m *member) bool {
	return v.fleetState.Now.Sub(m.at) < linkLossGrace && slices.ContainsFunc(live(v.servers), func(o *member) bool {
		return cluster.ReportOf(m.health()).Follows == o.myid && cluster.ReportOf(o.health()).Follows == m.myid
	})
}

// justLeft reports whether a switchover has just moved the masters off m's node. In a drain, m can stop before its
// successor reports.
func (v *view) justLeft(m *member) bool {
	for _, op := range v.fleetState.Operations {
		moved := op.Phase == fleet.OperationRunning || op.Phase == fleet.OperationDone && !op.Refused
		if op.Kind == fleet.OperationShardFailover && op.Node == m.node && slices.Contains(op.Groups, v.g.Name) && moved &&
			v.fleetState.Now.Sub(op.Since) < roleChangeGrace {
			return true
		}
	}
	return false
}

// busVote returns o's vote on m according to the cluster bus.
func busVote(o, m *member) vote {
	switch report := o.inst.Redis.Cluster; {
	case slices.Contains(report.Failing, m.myid):
		return seesDown
	case slices.Contains(report.Unreached, m.myid), slices.Contains(report.Missing, m.myid):
		return seesNone
	}
	return seesUp
}

// confirmedBusVote is like busVote, but ignores a down vote if most peers cannot reach o, which is then the
// partitioned one.
func (v *view) confirmedBusVote(o, m *member) vote {
	found, balance := busVote(o, m), 0
	if found != seesDown {
		return found
	}
	for _, p := range v.servers {
		if p.node != o.node && p.reportedUp() && p.agentOnline() && p.inst.Redis.Cluster != nil {
			balance += int(busVote(p, o))
		}
	}
	if balance < 0 {
		return seesNone
	}
	return seesDown
}

// nodeLostEntirely reports whether m's node has several cluster instances that are all down for the same
// reason.
func (v *view) nodeLostEntirely(m *member) bool {
	here := v.instancesOn(m.node)
	return len(v.shards) > 0 && len(here) > 1 && m.gone != "" && !slices.ContainsFunc(here, func(o *member) bool {
		return o.gone != m.gone || o.reply.code != ""
	})
}

// isShardCheck reports whether the named check runs per shard.
func isShardCheck(name string) bool {
	return slices.Contains([]string{CheckRoles, CheckLinks, CheckOffsets, CheckLineage, CheckPeerAuth, CheckWritePath, CheckWritable, CheckSpread}, name)
}

// checkShards runs c on each shard, skipping departing shards that have no master.
func (v *view) checkShards(c health.Check, f *finding) {
	for _, s := range v.shards {
		if s.Leaves && s.master == nil {
			continue
		}
		one := &finding{now: f.now}
		s.runCheck(c, one)
		for _, bad := range one.bad {
			f.fail("shard "+strconv.Itoa(s.Number)+":", bad)
		}
		f.want = one.want
		f.relyOn(live(s.servers)...)
	}
	f.seen = "passed in " + text.Count(len(v.shards), "shard")
}

// addShards replaces a's master and replicas with per-shard status.
func (v *view) addShards(a *fleet.Assessment) {
	if v.g.Topology != fleet.Cluster {
		return
	}
	a.Master, a.Replicas, a.Indispensable = nil, []fleet.ReplicaStatus{}, cluster.Indispensable(v.now)
	for i, s := range v.shards {
		one := fleet.ShardStatus{Shard: s.Number, Slots: cluster.ReportOf(v.now.Shards[i].Master).Slots, Replicas: s.replicas(), Leaves: s.Leaves}
		if s.master != nil {
			one.Master = &fleet.MasterStatus{Node: s.master.node, Addr: s.master.addr}
		}
		a.Shards = append(a.Shards, one)
	}
}

// unplacedState returns the state of a cluster that has no record.
func (v *view) unplacedState() (fleet.GroupState, string) {
	_, err := elect.Cluster(v.fleetState, v.g, "")
	if err == nil {
		return fleet.GroupElecting, fmt.Sprintf("all nodes are ready; waiting for the coordinator to place %d shards.", v.g.Shards)
	}
	state := fleet.GroupElecting
	if errors.Is(err, elect.ErrMissing) {
		state = fleet.GroupForming
	}
	if errors.Is(err, elect.ErrIdentity) {
		state = v.stateByMaster()
	}
	return state, err.Error() + "."
}
