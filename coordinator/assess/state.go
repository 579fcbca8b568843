package assess

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/elect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology"
	"github.com/redfleet/redfleet/internal/text"
)

// isAdvisory reports whether a check can fail without degrading the group. These checks do not affect
// service, and not every caller reads the catalog.
func isAdvisory(name string) bool {
	return name == CheckServices || name == CheckDrift || name == CheckSpread
}

// state returns the group's state and a one-sentence reason.
func (v *view) state(checks []fleet.Check) (fleet.GroupState, string) {
	if v.rec == nil {
		return v.unformedState()
	}
	if v.rec.Topology == fleet.Cluster && v.rec.Cluster == nil {
		return v.withoutLayout()
	}
	if v.rec.Phase == fleet.PhaseServing {
		state, reason := v.formedState(checks)
		if state == fleet.GroupDown {
			if missing := v.explainMissingData(); missing != "" && v.rec.Cluster == nil { // no other advice applies
				return state, strings.TrimSpace(missing)
			}
			reason += v.explainWaits()
		}
		if why := v.whyWritesWait(); !strings.Contains(reason, why) {
			reason = strings.TrimSuffix(reason, ".") + "; " + why + "."
		}
		return state, v.withErrorReplies(reason) + v.explainIsolation()
	}
	state, reason := v.startingState(checks)
	if waits := v.explainWaits(); waits != "" && v.master == nil { // the master failed before the group served
		reason += waits
	}
	return state, reason
}

// startingState returns the state of a group that has not served yet.
func (v *view) startingState(checks []fleet.Check) (fleet.GroupState, string) {
	if waiting := v.describeDown(); len(waiting) > 0 && v.rec.Phase == fleet.PhaseStarting {
		if same := " (" + v.rec.WhyWaiting + ")"; v.rec.WhyWaiting != "" && !slices.ContainsFunc(waiting, func(one string) bool { return !strings.HasSuffix(one, same) }) {
			return fleet.GroupStarting, "no instance can start yet: " + v.rec.WhyWaiting + "."
		}
		return fleet.GroupStarting, "waiting for " + text.List(waiting) + "."
	}
	missing := failing(checks, func(name string) bool { return name == CheckServices })
	if len(missing) == 0 {
		return fleet.GroupVerifying, "all checks pass; waiting for the coordinator to record the result."
	}
	return fleet.GroupVerifying, health.Summary(missing)
}

// describeDown describes the instances that are down, grouped by reason.
func (v *view) describeDown() []string {
	type same struct {
		id     fleet.InstanceID
		reason string
	}
	on := map[same][]string{}
	var order []same
	for _, m := range slices.Concat(v.servers, v.sentinels) {
		if m.up {
			continue
		}
		s := same{id: m.id}
		if m.inst != nil {
			s.reason = m.inst.Reason
		}
		if len(on[s]) == 0 {
			order = append(order, s)
		}
		on[s] = append(on[s], m.node)
	}
	out := make([]string, len(order))
	for i, s := range order {
		out[i] = string(s.id) + " on " + text.List(on[s]) + reasonSuffix(s.reason)
	}
	return out
}

// unformedState returns the state of a group that is new or has lost its record.
func (v *view) unformedState() (fleet.GroupState, string) {
	if lost := v.lostRecord(); lost != "" {
		return v.stateByMaster(), lost
	}
	if marks, adopted := v.fleetState.Spec.Adopt[v.g.Name]; adopted {
		return v.adopting(marks)
	}
	if v.g.Topology == fleet.Cluster {
		return v.unplacedState()
	}
	d, err := elect.Initial(v.g, elect.Candidates(v.g, elect.Reports(v.fleetState, v.g)), v.fleetState.Spec.Override(v.g.Name))
	switch {
	case errors.Is(err, elect.ErrMissing):
		return fleet.GroupForming, err.Error() + "."
	case errors.Is(err, elect.ErrIdentity):
		return v.stateByMaster(), err.Error() + "."
	case err != nil:
		return fleet.GroupElecting, err.Error() + "."
	}
	if v.g.Site != nil && v.g.Site.Standby {
		return fleet.GroupElecting, "all nodes are ready; the group will be created as a standby."
	}
	if !elect.IsPredictable(d) {
		return fleet.GroupElecting, "all nodes are ready; waiting for the coordinator to elect the initial master."
	}
	return fleet.GroupElecting, fmt.Sprintf("all nodes are ready; %s will be the initial master: %s", d.Node, d.Reason)
}

// stateByMaster returns degraded if a master is running and down otherwise. Servers keep running
// without Consul's records (promise fail-static).
func (v *view) stateByMaster() fleet.GroupState {
	if v.master == nil && (v.g.Topology != fleet.Cluster || len(v.claims) == 0) {
		return fleet.GroupDown
	}
	return fleet.GroupDegraded
}

// lostRecord explains that the group's record is lost or unreadable. It returns "" if the group is
// new (hazards K5, K8).
func (v *view) lostRecord() string {
	key := fleet.KeysOf(v.fleetState.Spec.Spec.Fleet.Name).Group(v.g.Name)
	if problem := v.fleetState.Problems[key]; problem != "" {
		return fmt.Sprintf("the group's record %s cannot be read (%s); nothing will be changed until it is readable.", key, problem)
	}
	for _, node := range v.nodes() {
		id := v.fleetState.Reports[node].Report.FleetID
		switch {
		case id == "":
		case v.fleetState.Control == nil:
			return fmt.Sprintf("node %s belongs to fleet %s, but Consul has no control record: Consul was emptied or rebuilt; nothing "+
				"was changed on the nodes. Restore Consul's data, or rebuild it from the agents with redfleet recover.", node, id)
		case id != v.fleetState.Control.FleetID:
			return fmt.Sprintf("node %s belongs to fleet %s, but Consul's records belong to fleet %s: two fleets share these records, "+
				"or Consul was rebuilt; nothing was changed on the nodes.", node, id, v.fleetState.Control.FleetID)
		}
	}
	return ""
}

// formedState returns the state of a group that has completed bootstrap.
func (v *view) formedState(checks []fleet.Check) (fleet.GroupState, string) {
	if v.site.Dormant() {
		return v.dormantState(checks)
	}
	if nodes := v.nodesWithoutNewGoal(); len(nodes) > 0 {
		return fleet.GroupForming, "adoption is in progress; waiting for " + text.List(nodes) + " to start managing the running instances."
	}
	if v.joining() {
		return fleet.GroupForming, "adoption is in progress: the group's own sentinels are joining the shared ones; see redfleet operations."
	}
	if why := v.explainUnknownMaster(); why != "" {
		return fleet.GroupDegraded, why
	}
	if why := v.unreportedMaster(); why != "" {
		return fleet.GroupDegraded, why
	}
	own, isAssessor := topology.Of(v.g.Topology).(topology.Assessor)
	if isAssessor && slices.ContainsFunc(v.servers, func(m *member) bool { return m.rec.Alive }) {
		return own.Verdict(v.now, v.instancesCheckFirst(failing(checks, isAdvisory)))
	}
	if moves := v.explainSwitchover(); moves != "" {
		return fleet.GroupDegraded, moves
	}
	if outdated := v.outdatedRole(); outdated != "" {
		return fleet.GroupDegraded, outdated + "."
	}
	if rivals := v.explainSplitBrain(); rivals != "" {
		return fleet.GroupDegraded, rivals
	}
	if v.master == nil {
		if m := v.lastMaster(); m != nil && v.isSlow(m) {
			return fleet.GroupDegraded, "the master on " + m.node + " is slow or blocked: it is not responding to its agent, but no " +
				"sentinel considers it down."
		}
		return fleet.GroupDown, v.whyNoMaster()
	}
	return v.stateWithMaster(checks)
}

// stateWithMaster returns the state of a formed group that has a master.
func (v *view) stateWithMaster(checks []fleet.Check) (fleet.GroupState, string) {
	if two := v.explainTwoMasters(); two != "" {
		return fleet.GroupDegraded, v.alsoFailing(two, checks)
	}
	if refusal := cmp.Or(v.whyWritesWait(), v.writeRefusal(), v.explainIgnoredHello()); refusal != "" {
		return fleet.GroupDegraded, v.alsoFailing(refusal, checks)
	}
	missing := failing(checks, isAdvisory)
	if v.creatingSet(missing) {
		return fleet.GroupVerifying, "the agents are creating the in-sync set."
	}
	if len(missing) > 0 {
		return fleet.GroupDegraded, health.Contrast(v.master.node+" is master", health.Summary(v.instancesCheckFirst(missing)))
	}
	reason := fmt.Sprintf("%s is master with %s", v.master.node, text.Count(len(v.servers)-1, "replica"))
	if v.votes {
		reason += fmt.Sprintf(" and %d of %s", v.quorum().Reachable, text.Count(len(v.sentinels), "sentinel"))
	} else {
		reason += "; this topology has no automatic failover"
	}
	if drift := failing(checks, func(name string) bool { return name != CheckDrift }); len(drift) > 0 {
		reason += "; " + drift[0].Seen
	}
	return fleet.GroupServing, reason + v.zoneRisk() + "."
}

func failing(checks []fleet.Check, ignore func(name string) bool) []fleet.Check {
	return slices.DeleteFunc(slices.Clone(checks), func(c fleet.Check) bool { return c.OK || ignore(c.Name) })
}

// alsoFailing returns first, followed by the names of the other failed checks.
func (v *view) alsoFailing(first string, checks []fleet.Check) string {
	others := failing(checks, func(name string) bool { return isAdvisory(name) || name == CheckWritable })
	return health.Summary(append([]fleet.Check{{Seen: first}}, others...))
}

// whyNoMaster explains why the group has no master and how it can recover.
func (v *view) whyNoMaster() string {
	if len(v.claims) > 1 && v.inSync != nil {
		return v.explainReplacedMaster() + "."
	}
	if len(v.claims) > 1 {
		return fmt.Sprintf("%s each claim to be master, and none has a majority of the sentinels: stop the wrong one, or writes to it will be lost.",
			text.List(nodesOf(v.claims)))
	}
	if !slices.ContainsFunc(v.nodes(), func(node string) bool { return v.fleetState.Reports[node].Alive }) {
		return "no agent of the group is reporting, so the state of its servers is unknown: check the agents and their connection to Consul."
	}
	what := "no server is master"
	m := v.lastMaster()
	if m != nil && m.isLoading() {
		return m.node + ", the last master, is " + m.loadProgress() + "; writes resume when loading completes."
	}
	switch {
	case m == nil:
	case m.up:
		what = m.node + ", the expected master, is now a replica"
	case m.inst != nil && m.agentOnline() && m.inst.Code == fleet.CodeTimeout && v.whyWritesWait() != "":
		what = m.node + " is not responding"
	default:
		what = fmt.Sprintf("%s on %s, the last master, %s", m.id, m.node, m.whyDown())
	}
	if m != nil && m.reply.code != "" && (!v.votes || v.noPromotableReplica()) { // only repairing it helps
		return what + "."
	}
	return what + "; " + v.recoveryAdvice() + "."
}

// isLoading reports whether m is loading its dataset.
func (m *member) isLoading() bool {
	return !m.up && m.agentOnline() && m.inst.IsLoading()
}

// loadProgress describes a server that is loading.
func (m *member) loadProgress() string {
	return cmp.Or(m.inst.Progress, &fleet.Progress{Stage: fleet.WorkLoading}).String()
}

// recreationLoss follows the advice to recreate a group.
const recreationLoss = "That loses whatever only the missing servers have (the amount is unknown)"

// emptyReplicaWarning names the running replicas that have no keys.
func (v *view) emptyReplicaWarning() string {
	empty := filter(live(v.servers), func(m *member) bool { return !m.hasKeys() })
	if len(empty) == 0 {
		return ""
	}
	return "; continuing from " + text.Either(nodesOf(empty)) + " loses every key, because that copy is empty"
}

func (v *view) recoveryAdvice() string {
	if v.inSync != nil {
		return cmp.Or(v.whyWritesWait(), "waiting for the agents to promote a member of the in-sync set, which needs a majority of the servers")
	}
	starts := func(m *member) bool {
		return m.isLoading() || m.agentOnline() && m.inst != nil && m.inst.Code == fleet.CodeReplaying
	}
	if loading := filter(v.servers, starts); len(loading) > 0 && v.noPromotableReplica() {
		if v.votes && v.quorum().OK || !v.votes && len(live(v.servers)) == 0 {
			return "waiting for " + text.List(nodesOf(loading)) + " to finish loading"
		}
	}
	if !v.votes && len(live(v.servers)) == 0 {
		return "this topology has no automatic failover: bring that server back. If no server can start, recreate the group from its " +
			"data: redfleet group remove, then apply. " + recreationLoss
	}
	if !v.votes {
		return "this topology has no automatic failover: bring that server back or, if it is permanently lost, send REPLICAOF NO ONE " +
			"to another server, which loses the writes that it has not received (the amount is unknown)" + v.emptyReplicaWarning()
	}
	if q := v.quorum(); !q.OK {
		return fmt.Sprintf("failover is not possible (%d of %d sentinels reachable, %d needed): %s",
			q.Reachable, len(v.sentinels), max(q.Required, q.Majority), v.whyUnreachable())
	}
	if v.noPromotableReplica() {
		advice := "no replica can be promoted: bring back the last master or a replica that has its data"
		if v.explainWaits() == "" {
			advice += "; if they are permanently lost, recreate the group from the remaining data: redfleet group remove, then apply. " +
				recreationLoss + v.emptyReplicaWarning()
		}
		return advice + v.undrainHint()
	}
	return "waiting for the sentinels to promote a replica"
}

// whyUnreachable explains why sentinels are unreachable, using an agent's reason if there is one.
func (v *view) whyUnreachable() string {
	for _, m := range v.sentinels {
		if !m.up && m.gone == "" && m.agentOnline() && m.inst != nil && m.inst.Reason != "" {
			return fmt.Sprintf("%s on %s %s", m.id, m.node, m.whyDown())
		}
	}
	return "bring the missing sentinels' nodes back"
}

// noPromotableReplica reports whether no sentinel sees a promotable replica.
func (v *view) noPromotableReplica() bool {
	return !slices.ContainsFunc(live(v.sentinels), func(m *member) bool { return health.SeesPromotable(m.inst.Sentinel) })
}
