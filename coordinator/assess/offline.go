package assess

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// agentOnline reports whether m's agent is online.
func (m *member) agentOnline() bool { return m.rec.Alive && m.silence == "" }

// whyAgentOffline describes why m's agent is considered offline.
func (m *member) whyAgentOffline() string {
	if !m.rec.Alive {
		return "its agent is offline"
	}
	return "its agent " + m.silence
}

// nodesInUnknownState returns the nodes that have an instance in an unknown state.
func (v *view) nodesInUnknownState() []string {
	return slices.DeleteFunc(v.nodes(), func(node string) bool {
		return !slices.ContainsFunc(v.instancesOn(node), func(m *member) bool { return m.unknown })
	})
}

// explainUnknownMaster explains that the state of a serving group's master is unknown. It returns "" if the
// state is known or the agents' sessions have expired.
func (v *view) explainUnknownMaster() string {
	if v.master != nil || len(v.claims) > 0 {
		return ""
	}
	var last *member
	for _, m := range v.servers {
		wasMaster := len(v.shards) == 0 && m.unknown && m.rec.Alive && m.inst.Redis.Role == fleet.RoleMaster
		if wasMaster && (last == nil || m.reportedAfter(last)) {
			last = m
		}
	}
	if text := v.explainAllOffline(); text != "" {
		if last != nil {
			text += "; " + last.node + " was the last known master"
		}
		return text + ". Check the nodes and their agents."
	}
	if last == nil {
		return ""
	}
	return fmt.Sprintf("%s was master in its last report (%s), but its current state is unknown: %s. Check that node.",
		last.node, ago(v.fleetState.Now.Sub(last.at)), last.whyAgentOffline())
}

// explainAllOffline describes how long all agents have been offline. It returns "" if any is online or
// all sessions have expired.
func (v *view) explainAllOffline() string {
	var newest *member
	for _, node := range v.nodes() {
		m := v.instancesOn(node)[0]
		switch {
		case m.agentOnline():
			return ""
		case m.rec.Alive && (newest == nil || m.reportedAfter(newest)):
			newest = m
		}
	}
	if newest == nil {
		return ""
	}
	return fmt.Sprintf("no node of the group has reported for %s (%s: %s)",
		formatSeconds(v.fleetState.Now.Sub(newest.at)), newest.node, newest.whyAgentOffline())
}

// instancesCheckFirst moves the instances check before the reports check if the latter found only
// unresponsive agents.
func (v *view) instancesCheckFirst(missing []fleet.Check) []fleet.Check {
	if len(missing) < 2 || missing[0].Name != CheckReports || missing[1].Name != CheckInstances {
		return missing
	}
	for _, node := range v.nodes() {
		if m := v.instancesOn(node)[0]; m.silence == "" && v.reportProblem(m) != "" {
			return missing
		}
	}
	return slices.Concat([]fleet.Check{missing[1], missing[0]}, missing[2:])
}

// undrainHint returns a hint to undrain nodes when no replica is promotable.
func (v *view) undrainHint() string {
	drained := v.fleetState.DrainedIn(v.g.Name)
	if len(drained) == 0 || v.g.IsSynchronous() { // its agents also promote a drained server
		return ""
	}
	return "; a drained node cannot be promoted until you run redfleet undrain " + strings.Join(drained, ", ")
}
