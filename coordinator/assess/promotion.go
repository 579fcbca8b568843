package assess

import (
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// Promotion is a replica that takes over because its master has been absent for promote_after.
type Promotion struct {
	Shard           int
	Replica, Master fleet.ShardMember
	// Discards describes the writes that may be lost.
	Discards string
}

// DuePromotions returns the replicas of a cluster that have waited for promote_after, and that no record shows to be
// outdated.
func DuePromotions(state fleet.State, name string) (due []Promotion) {
	g, _ := specOf(state, name)
	v := newView(state, g)
	for _, s := range v.shards {
		r, master := v.promotionCandidate(s)
		if r == nil || v.whyNotPromoted(s, r, master) != "" || v.timeToPromotion(r) > 0 {
			continue
		}
		due = append(due, Promotion{s.Number, v.shardMember(r), v.shardMember(master), r.inst.Wait.Discards(r.node)})
	}
	return due
}

// explainPromotion returns a sentence with the countdown of promote_after or the reason why it does not act, or "" if the
// setting does not apply.
func (v *view) explainPromotion(s shard) string {
	r, master := v.promotionCandidate(s)
	if r == nil {
		return ""
	}
	name := v.shardMember(r).Name()
	if why := v.whyNotPromoted(s, r, master); why != "" {
		return fmt.Sprintf(" Despite promote_after, %s is not promoted, because %s.", name, why)
	}
	if left := v.timeToPromotion(r); left > 0 {
		return fmt.Sprintf(" Unless %s returns, %s is promoted in about %s (promote_after).", master.node, name, formatSeconds(left))
	}
	return fmt.Sprintf(" The coordinator is promoting %s (promote_after); see redfleet operations.", name)
}

// promotionCandidate returns the replica that promote_after would promote, and its master. It returns nil if the setting is off, or
// if the cluster or the agents will choose a master.
func (v *view) promotionCandidate(s shard) (replica, master *member) {
	inactive := v.site != nil && v.site.State != fleet.SiteActive
	master = s.followedMaster()
	if v.g.PromoteAfter == 0 || v.rec.Phase != fleet.PhaseServing || inactive || s.master != nil || master == nil || master.up ||
		slices.ContainsFunc(s.servers, (*member).isLoading) {
		return nil, nil
	}
	if w := s.waiting(); w != nil && w.up {
		return w, master
	}
	for _, m := range live(s.servers) { // their agents report no wait
		if cluster.ReportOf(m.health()).Unelectable && (!m.agentOnline() || v.isDrained(m)) {
			return m, master
		}
	}
	return nil, nil
}

func (v *view) timeToPromotion(r *member) time.Duration {
	return v.g.PromoteAfter.Std() - r.inst.Wait.Waited.Std()
}

// whyNotPromoted returns what keeps the replica r from replacing its master, or "".
func (v *view) whyNotPromoted(s shard, r, master *member) string {
	switch {
	case !r.agentOnline():
		return r.whyAgentOffline()
	case v.isDrained(r):
		return "its node is drained"
	case !r.hasKeys():
		return "it is empty"
	case !r.inst.Wait.Unconfirmed || v.witnessAgainst(r, master) != "":
		return "that could lose writes that it is known to have missed"
	case !r.inst.Wait.Intact || r.inst.Redis.Skipped || r.inst.Redis.LacksKeys:
		return "its copy is incomplete"
	case v.slotsAreOpen(s, master):
		return "slots were being moved"
	case !v.canElect():
		return "too few masters are running to elect it"
	case v.timeToPromotion(r) > 0: // what follows is normal just after a start
		return ""
	case master.agentOnline() && v.fleetState.Now.Sub(master.at) < r.inst.Wait.Waited.Std():
		return master.node + " is running, and its agent is still reporting"
	}
	own := cluster.ReportOf(r.health())
	for _, voter := range v.voters() {
		switch theirs := cluster.ReportOf(voter.health()); {
		case !slices.Contains(theirs.Failing, master.myid):
			return v.shardMember(voter).Name() + " still reaches its master"
		case theirs.Map != own.Map:
			return "its slot map differs from that of " + v.shardMember(voter).Name()
		}
	}
	return ""
}

// witnessAgainst returns a node whose report shows that the master kept running while the replica r was down or out of
// sync, or "". Of the nodes that are offline, only the master's counts: the others may have missed the replica's return.
func (v *view) witnessAgainst(r, master *member) string {
	if master.inst != nil && master.inst.Redis != nil && master.inst.Redis.Role == fleet.RoleMaster { // agents of any version
		last := master.inst.Redis
		failing := last.Cluster != nil && slices.Contains(last.Cluster.Failing, r.myid)
		if failing || !slices.Contains(last.Replicas, r.addr) || last.Behind[r.addr.String()] > 0 {
			return master.node
		}
	}
	for _, m := range v.servers {
		if m.inst != nil && slices.Contains(m.inst.FellBehind, r.myid) && (m.node == master.node || m.agentOnline()) {
			return m.node
		}
	}
	return ""
}

// slotsAreOpen reports whether any slot is open, or an operation may have been moving one to or from the shard. Replicas
// do not learn of open slots.
func (v *view) slotsAreOpen(s shard, master *member) bool {
	hasOpen := func(m *member) bool {
		r := m.inst
		return r != nil && r.Redis != nil && r.Redis.Cluster != nil && len(r.Redis.Cluster.Open) > 0
	}
	involves := func(m fleet.SlotMove) bool { return m.From == s.Number || m.To == s.Number }
	for _, op := range v.fleetState.Operations {
		betweenJobs := op.Paused != "" && op.Cluster.Failures == 0
		if op.Phase == fleet.OperationMoving && !betweenJobs && slices.Contains(op.Groups, v.g.Name) &&
			slices.ContainsFunc(op.Cluster.Moves, involves) {
			return true
		}
	}
	return hasOpen(master) || slices.ContainsFunc(live(v.servers), hasOpen)
}

// voters returns a cluster's running masters that have slots.
func (v *view) voters() (masters []*member) {
	for _, s := range v.shards {
		if s.master != nil && len(cluster.ReportOf(s.master.health()).Slots) > 0 {
			masters = append(masters, s.master)
		}
	}
	return masters
}

// canElect reports whether a majority of a cluster's masters is running.
func (v *view) canElect() bool {
	headless := slices.DeleteFunc(slices.Clone(v.shards), func(s shard) bool { return s.master != nil })
	return len(v.voters()) > len(headless)
}

// followedMaster returns the server of a shard that its running replicas follow, or nil.
func (v *view) followedMaster() *member {
	for _, r := range live(v.servers) {
		for _, m := range v.servers {
			if follows := cluster.ReportOf(r.health()).Follows; follows != "" && follows == m.myid {
				return m
			}
		}
	}
	return nil
}

func (v *view) isDrained(m *member) bool {
	return slices.Contains(v.fleetState.DrainedIn(v.g.Name), m.node)
}

func (v *view) shardMember(m *member) fleet.ShardMember {
	found, _, _ := v.rec.Cluster.Member(m.myid)
	return found
}

// awaitsOperator reports whether redfleet fence can give the shard a master. A replica needs the votes of the others.
func (v *view) awaitsOperator(s shard) bool {
	w := s.waiting()
	return w != nil && (!w.up || v.canElect())
}
