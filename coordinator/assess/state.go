package assess

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/elect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/health"
	"github.com/redfleet/redfleet/internal/topology"
)

// aside are the checks that verify shows and that do not make a group degraded:
// it serves as well, and not every reader of the records has read the catalog.
func aside(name string) bool {
	return name == CheckServices || name == CheckDrift || name == CheckSpread
}

// state is the verdict with its reason, one sentence for an operator.
func (v *view) state(checks []fleet.Check) (fleet.GroupState, string) {
	if v.rec == nil {
		return v.unformed()
	}
	if v.rec.Topology == fleet.Cluster && v.rec.Cluster == nil {
		return v.withoutLayout()
	}
	if v.rec.Phase == fleet.PhaseServing {
		return v.formed(checks)
	}
	state, reason := v.comingUp(checks)
	if v.onlyLeftBehind() {
		reason = v.whyNoMaster()
	}
	return state, reason
}

// comingUp is a group that has not served yet.
func (v *view) comingUp(checks []fleet.Check) (fleet.GroupState, string) {
	if waiting := v.notUp(); len(waiting) > 0 && v.rec.Phase == fleet.PhaseStarting {
		if same := " (" + v.rec.Looking + ")"; v.rec.Looking != "" && !slices.ContainsFunc(waiting, func(one string) bool { return !strings.HasSuffix(one, same) }) {
			return fleet.GroupStarting, "nobody starts yet: " + v.rec.Looking + "."
		}
		return fleet.GroupStarting, "waiting for " + health.List(waiting) + "."
	}
	missing := failing(checks, func(name string) bool { return name == CheckServices })
	if len(missing) == 0 {
		return fleet.GroupVerifying, "every check holds; the coordinator is about to record it."
	}
	return fleet.GroupVerifying, health.Summary(missing)
}

// notUp names the instances that are down, with why. What several nodes say is said once.
func (v *view) notUp() []string {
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
		out[i] = string(s.id) + " on " + health.List(on[s]) + because(s.reason)
	}
	return out
}

// unformed is a group without a record: it forms, or its record was lost.
func (v *view) unformed() (fleet.GroupState, string) {
	if lost := v.lostRecord(); lost != "" {
		return v.servesStill(), lost
	}
	if marks, adopted := v.w.Spec.Adopt[v.g.Name]; adopted {
		return v.adopting(marks)
	}
	if v.g.Topology == fleet.Cluster {
		return v.unplaced()
	}
	d, err := elect.Initial(v.g, elect.Candidates(v.g, elect.Reports(v.w, v.g)), v.w.Spec.Override(v.g.Name))
	switch {
	case errors.Is(err, elect.ErrMissing):
		return fleet.GroupForming, err.Error() + "."
	case errors.Is(err, elect.ErrIdentity):
		return v.servesStill(), err.Error() + "."
	case err != nil:
		return fleet.GroupElecting, err.Error() + "."
	}
	if v.g.Site != nil && v.g.Site.Standby {
		return fleet.GroupElecting, "all nodes are in; it is due to be made as a standby."
	}
	return fleet.GroupElecting, fmt.Sprintf("all nodes are in; %s is due to become the initial master: %s", d.Node, d.Reason)
}

// servesStill: what the nodes do does not depend on Consul's records (promise
// fail-static).
func (v *view) servesStill() fleet.GroupState {
	if v.master == nil && (v.g.Topology != fleet.Cluster || len(v.claims) == 0) {
		return fleet.GroupDown
	}
	return fleet.GroupDegraded
}

// lostRecord says that Consul does not hold, or cannot show, what it held
// before; empty when the group really is new (hazards K5, K8).
func (v *view) lostRecord() string {
	key := fleet.KeysOf(v.w.Spec.Spec.Fleet.Name).Group(v.g.Name)
	if problem := v.w.Problems[key]; problem != "" {
		return fmt.Sprintf("the group's record %s cannot be read (%s); nothing is changed until it can be.", key, problem)
	}
	for _, node := range v.nodes() {
		id := v.w.Reports[node].Report.FleetID
		switch {
		case id == "":
		case v.w.Control == nil:
			return fmt.Sprintf("node %s belongs to fleet %s, and Consul holds no control record: Consul was emptied or rebuilt; "+
				"nothing is changed on the nodes; restore Consul's data, or have it rebuilt from what the agents keep: redfleet recover.", node, id)
		case id != v.w.Control.FleetID:
			return fmt.Sprintf("node %s belongs to fleet %s and Consul's records to fleet %s: two fleets share these records, "+
				"or Consul was rebuilt; nothing is changed on the nodes.", node, id, v.w.Control.FleetID)
		}
	}
	return ""
}

// formed is a group that served once.
func (v *view) formed(checks []fleet.Check) (fleet.GroupState, string) {
	if v.site.Dormant() {
		return v.dormant(checks)
	}
	if nodes := v.notTakenUp(); len(nodes) > 0 {
		return fleet.GroupForming, "it is adopted as it runs; waiting for " + health.List(nodes) + " to take it up."
	}
	if v.joining() {
		return fleet.GroupForming, "it is adopted as it runs, and its own sentinels join the shared ones; redfleet operations says how far that is."
	}
	if unheard := v.unheard(); unheard != "" {
		return fleet.GroupDegraded, unheard
	}
	if why := v.unreportedMaster(); why != "" {
		return fleet.GroupDegraded, why
	}
	if own, judges := topology.Of(v.g.Topology).(topology.Judge); judges && slices.ContainsFunc(v.servers, func(m *member) bool { return m.rec.Alive }) {
		return own.Verdict(v.now, v.deadFirst(failing(checks, aside)))
	}
	if moves := v.moves(); moves != "" {
		return fleet.GroupDegraded, moves
	}
	if outdated := v.outdatedRole(); outdated != "" {
		return fleet.GroupDegraded, outdated + "."
	}
	if rivals := v.rivals(); rivals != "" {
		return fleet.GroupDegraded, rivals
	}
	if v.master == nil {
		if m := v.lastMaster(); m != nil && v.slow(m) {
			return fleet.GroupDegraded, "the master on " + m.node + " is slow or blocked: it does not answer its agent, and no sentinel considers it down."
		}
		return fleet.GroupDown, v.whyNoMaster()
	}
	if two := v.twoMasters(); two != "" {
		return fleet.GroupDegraded, v.alsoFailing(two, checks)
	}
	if refusal := v.refusal(); refusal != "" {
		return fleet.GroupDegraded, v.alsoFailing(refusal, checks)
	}
	if missing := failing(checks, aside); len(missing) > 0 {
		return fleet.GroupDegraded, v.master.node + " serves, but " + health.Summary(v.deadFirst(missing))
	}
	reason := fmt.Sprintf("%s serves with %s", v.master.node, health.Count(len(v.servers)-1, "replica"))
	if v.votes {
		reason += fmt.Sprintf(" and %d of %s", v.quorum().Reachable, health.Count(len(v.sentinels), "sentinel"))
	} else {
		reason += "; this topology has no automatic failover"
	}
	if drift := failing(checks, func(name string) bool { return name != CheckDrift }); len(drift) > 0 {
		reason += "; " + drift[0].Seen
	}
	return fleet.GroupServing, reason + "."
}

// leftBehind names the replicas that run, hold data and are kept from a promotion,
// since the group wrote without them (hazard S19), with what would make one master.
func (v *view) leftBehind() string {
	kept := filter(v.liveReplicas(), func(m *member) bool {
		return m.inst.Redis.ReplicaPriority == 0 && m.inst.Dataset != nil && m.inst.Dataset.Present
	})
	if len(kept) == 0 {
		return ""
	}
	if len(kept) > 1 {
		// One alone would be taken however little it has.
		return fmt.Sprintf(" (%s had not caught up and would lose what was written since; to have the one promoted that is furthest: "+
			"redis-cli CONFIG SET replica-priority 100 on all of them)", health.List(nodesOf(kept)))
	}
	return fmt.Sprintf(" (%s had not caught up and would lose what was written since; to have it promoted all the same: "+
		"redis-cli CONFIG SET replica-priority 100 there)", kept[0].node)
}

// failing are the checks that do not hold, without those that do not count.
func failing(checks []fleet.Check, ignore func(name string) bool) []fleet.Check {
	return slices.DeleteFunc(slices.Clone(checks), func(c fleet.Check) bool { return c.OK || ignore(c.Name) })
}

// alsoFailing is a reason that comes before all others, with the names of the checks
// that fail beside it.
func (v *view) alsoFailing(first string, checks []fleet.Check) string {
	others := failing(checks, func(name string) bool { return aside(name) || name == CheckWritable })
	return health.Summary(append([]fleet.Check{{Seen: first}}, others...))
}

// whyNoMaster says why no server takes writes, and what comes next.
func (v *view) whyNoMaster() string {
	if len(v.claims) > 1 {
		return fmt.Sprintf("%s each say they are master and no majority of the sentinels names one: stop the wrong one, "+
			"or its writes are lost.", health.List(nodesOf(v.claims)))
	}
	if !slices.ContainsFunc(v.nodes(), func(node string) bool { return v.w.Reports[node].Alive }) {
		return "no agent of the group reports, so nothing is known of its servers: look at the nodes' agents and their way to Consul."
	}
	what := "no server is master"
	m := v.lastMaster()
	if m != nil && m.loads() {
		return m.node + ", the last master, is loading its data; writes are taken when it is done."
	}
	if m != nil && m.up {
		what = m.node + ", which was to be master, is a replica now"
	} else if m != nil {
		what = fmt.Sprintf("%s on %s, the last master, %s", m.id, m.node, m.whyDown())
	}
	return what + "; " + v.whatNext() + "."
}

// loads: the process runs, and answers only in part until its data is loaded.
func (m *member) loads() bool {
	return !m.up && m.heard() && m.inst != nil && m.inst.Redis != nil && m.inst.Redis.Loading
}

func (v *view) whatNext() string {
	if !v.votes && len(live(v.servers)) == 0 {
		return "this topology has no automatic failover: it serves again when that server is back; where no server starts, " +
			"make the group again over its data: redfleet group remove, then apply"
	}
	if !v.votes {
		return "this topology has no automatic failover: it serves again when that server is back, or, if it is gone for good, when another one is given REPLICAOF NO ONE"
	}
	if q := v.quorum(); !q.OK {
		return fmt.Sprintf("no failover can be agreed on: %d of %d sentinels reachable, %d needed: %s",
			q.Reachable, len(v.sentinels), max(q.Required, q.Majority), v.whySilent())
	}
	if v.nobodyToPromote() {
		return "no replica can be promoted: bring the last master or a replica with its data back" + cmp.Or(v.leftBehind(),
			"; where these are gone for good, make the group again over the data that is left: redfleet group remove, then apply") + v.undrainFirst()
	}
	return "the sentinels are to promote a replica"
}

// whySilent says what keeps sentinels from being reached: their nodes, or what one that lives says
// of its own.
func (v *view) whySilent() string {
	for _, m := range v.sentinels {
		if !m.up && m.gone == "" && m.heard() && m.inst != nil && m.inst.Reason != "" {
			return fmt.Sprintf("%s on %s %s", m.id, m.node, m.whyDown())
		}
	}
	return "bring their nodes back"
}

// nobodyToPromote: no sentinel sees a replica that it could promote.
func (v *view) nobodyToPromote() bool {
	return !slices.ContainsFunc(live(v.sentinels), func(m *member) bool { return health.SeesPromotable(m.inst.Sentinel) })
}

// onlyLeftBehind: there is no master, and the sentinels could agree on another one, but
// each replica with data is kept from a promotion. It can be so before a group has ever
// served, where the first master went before the others had caught up.
func (v *view) onlyLeftBehind() bool {
	q := v.quorum()
	return v.master == nil && q != nil && q.OK && v.nobodyToPromote() && v.leftBehind() != ""
}
