package assess

import (
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// findMaster determines the master from the reported roles. If two servers claim the role, a newer
// report confirmed by most sentinels supersedes the older one, which predates a failover. The older
// claim remains if its node is back and has had time to report, since a frozen master resumes as
// master. In such a split brain, the master is the server that most sentinels name, if any.
func (v *view) findMaster() {
	v.claims = filter(v.servers, func(m *member) bool { return m.up && m.inst.Redis.Role == fleet.RoleMaster })
	for _, old := range v.claims {
		for _, next := range v.claims {
			if old.up && next.up && old != next && v.superseded(old, next) && !v.stillMaster(old, next) {
				old.up = false
				old.gone = fmt.Sprintf("it last reported as master before the failover; the sentinels now name %s", next.node)
			}
		}
	}
	v.claims = live(v.claims)
	if len(v.claims) == 1 {
		v.master = v.claims[0]
		return
	}
	for _, m := range v.claims {
		if up := live(v.sentinels); namedByMost(m, up, len(up)) {
			v.master = m
		}
	}
}

// superseded reports whether next reported after old, and most sentinels on other nodes did too and
// name next. A report whose session expired is always the oldest, because expiry raises its Consul
// index.
func (v *view) superseded(old, next *member) bool {
	later := func(m *member) bool {
		return !old.rec.Alive || m.reportedAfter(old) || !old.agentOnline() && m.agentOnline()
	}
	if !later(next) {
		return false
	}
	elsewhere := filter(live(v.sentinels), func(s *member) bool { return s.node != old.node })
	return namedByMost(next, filter(elsewhere, later), len(elsewhere))
}

// stillMaster reports whether old's agent has had time to report a demotion, and a sentinel on
// another node reaches old.
func (v *view) stillMaster(old, next *member) bool {
	return old.agentOnline() && v.fleetState.Now.Sub(next.at) >= linkLossGrace && slices.ContainsFunc(live(v.sentinels), func(m *member) bool {
		return m.node != old.node && m.agentOnline() && sentinelVote(m, old) == seesUp
	})
}

// explainTwoMasters describes which master wins a split brain and which writes are lost. It returns "" if
// there is no split or no winner.
func (v *view) explainTwoMasters() string {
	if v.master == nil || len(v.claims) < 2 {
		return ""
	}
	if v.inSync != nil {
		return v.explainReplacedMaster()
	}
	others := filter(v.claims, func(m *member) bool { return m != v.master })
	at := make([]string, len(others))
	for i, m := range others {
		at[i] = fmt.Sprintf("%s (%s)", m.node, m.addr)
	}
	if v.g.Topology == fleet.Cluster && v.mastersSplitSlots() {
		return fmt.Sprintf("%s are masters of different slots; the coordinator moves the slots to one of them. "+
			"If it does not, run redfleet cluster repair %s", text.List(nodesOf(v.claims)), v.g.Name)
	}
	if v.g.Topology == fleet.Cluster {
		return fmt.Sprintf("%s each claim to be master; %s wins by its slots and config epoch. Writes to %s since the failover will be "+
			"lost when it becomes a replica", text.List(nodesOf(v.claims)), v.master.node, text.List(at))
	}
	return fmt.Sprintf("%s each claim to be master; %s wins because most sentinels name it. Writes to %s since the failover will be "+
		"lost when the sentinels demote it", text.List(nodesOf(v.claims)), v.master.node, text.List(at))
}

// switchoverGrace is how long a running switchover can explain two masters in the reports.
const switchoverGrace = 30 * time.Second

// outdatedRole explains two masters in the reports that are not a split: the old master has not reported its
// demotion yet. It returns an empty string if there is no evidence of that.
func (v *view) outdatedRole() string {
	if len(v.claims) != 2 {
		return ""
	}
	for _, old := range v.claims {
		if v.master != nil && v.master.reportedAfter(old) && slices.Contains(v.master.inst.Redis.Replicas, old.addr) {
			return fmt.Sprintf("%s replicates from the master %s, and has not reported its new role yet", old.node, v.master.node)
		}
	}
	for _, op := range v.fleetState.Operations {
		if v.switchesOver(op) {
			return text.List(nodesOf(v.claims)) + " are changing roles in a switchover, and the old master has not reported its new role yet"
		}
	}
	return ""
}

// switchesOver reports whether op is a switchover between the servers that claim to be master, and is running or has just succeeded.
func (v *view) switchesOver(op fleet.Operation) bool {
	planned := op.Kind == fleet.OperationFailover || op.Kind == fleet.OperationShardFailover
	if !planned || !slices.Contains(op.Groups, v.g.Name) || op.Node != "" && !slices.Contains(nodesOf(v.claims), op.Node) {
		return false
	}
	age := v.fleetState.Now.Sub(op.Since)
	running := op.Phase == fleet.OperationRunning && age < switchoverGrace
	justSucceeded := op.Phase == fleet.OperationDone && !op.Refused && age < roleChangeGrace
	return running || justSucceeded
}

// roleChangeGrace is how long a switchover excuses inconsistent roles.
const roleChangeGrace = 5 * time.Second

// explainSwitchover describes a switchover that explains zero or two masters. It returns "" if there is none or
// the old master is down. Writes are paused during a switchover, so none are lost.
func (v *view) explainSwitchover() string {
	if v.master != nil && len(v.claims) < 2 {
		return ""
	}
	for _, op := range v.fleetState.Operations {
		// A drill's switchover can complete before the old master's agent reports it.
		unreported := op.Drill != "" && op.Phase == fleet.OperationDone && !op.Refused && len(v.claims) != 0
		ofGroup := op.Kind == fleet.OperationFailover && slices.Contains(op.Groups, v.g.Name)
		begun := ofGroup && (op.Phase == fleet.OperationRunning || unreported)
		recent := v.fleetState.Now.Sub(op.Since) < roleChangeGrace
		if begun && recent && slices.ContainsFunc(live(v.servers), func(m *member) bool { return m.node == op.Node }) {
			return fmt.Sprintf("a switchover from %s is in progress.", op.Node)
		}
	}
	return ""
}

// explainSplitBrain describes a split brain in a group without sentinels, which only an operator can resolve.
func (v *view) explainSplitBrain() string {
	if v.votes || len(v.claims) < 2 {
		return ""
	}
	who := text.List(nodesOf(v.claims))
	if len(v.claims) == 2 {
		return who + " both accept writes: use REPLICAOF to make one a replica of the other. Data that exists only on the demoted server will be lost."
	}
	return who + " all accept writes: choose one master and use REPLICAOF on the others. Data that exists only on the demoted servers will be lost."
}

// namedByMost reports whether those of sentinels that name m are a majority of n.
func namedByMost(m *member, sentinels []*member, n int) bool {
	named, votes, _ := fleet.MostNamed(sentinels, func(s *member) fleet.Addr { return s.inst.Sentinel.Master })
	return named == m.addr && votes >= fleet.Majority(n)
}

// lastMaster returns the last known master, or nil.
func (v *view) lastMaster() *member {
	for _, m := range v.servers {
		if up := live(v.sentinels); namedByMost(m, up, len(up)) {
			return m
		}
	}
	for _, m := range v.servers {
		if m.inst != nil && m.inst.Redis != nil && m.inst.Redis.Role == fleet.RoleMaster {
			return m
		}
	}
	for _, m := range v.servers {
		for _, r := range live(v.servers) {
			if r.inst.Redis.Master == m.addr {
				return m
			}
		}
	}
	return nil
}

// isSlow reports whether m's process runs without answering its agent, while all sentinels, or all other servers of its
// cluster, still reach it.
func (v *view) isSlow(m *member) bool {
	observers, peerView := live(v.sentinels), sentinelVote
	if v.g.Topology == fleet.Cluster {
		observers, peerView = filter(live(v.servers), func(o *member) bool { return o.inst.Redis.Cluster != nil }), busVote
	}
	return m.timedOut() && len(observers) > 0 &&
		!slices.ContainsFunc(observers, func(o *member) bool { return peerView(o, m) != seesUp })
}

// timedOut reports whether m's process runs, but has not answered its agent in time.
func (m *member) timedOut() bool {
	return m.agentOnline() && m.inst != nil && m.inst.Unit.State == fleet.UnitActive && m.inst.Redis == nil &&
		m.inst.ReasonCode() == fleet.CodeTimeout
}
