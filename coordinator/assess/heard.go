package assess

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// heard reports whether m's agent is online.
func (m *member) heard() bool { return m.rec.Alive && m.silence == "" }

// agentGone describes why m's agent is considered offline.
func (m *member) agentGone() string {
	if !m.rec.Alive {
		return "its agent is offline"
	}
	return "its agent " + m.silence
}

// unheardNodes returns the nodes that have an instance in an unknown state.
func (v *view) unheardNodes() []string {
	return slices.DeleteFunc(v.nodes(), func(node string) bool {
		return !slices.ContainsFunc(v.on(node), func(m *member) bool { return m.unknown })
	})
}

// unheard explains that the state of a serving group's master is unknown. It returns "" if the
// state is known or the agents' sessions have expired.
func (v *view) unheard() string {
	if v.master != nil || len(v.claims) > 0 {
		return ""
	}
	var last *member
	for _, m := range v.servers {
		if len(v.shards) == 0 && m.unknown && m.rec.Alive && m.inst.Redis.Role == fleet.RoleMaster && (last == nil || m.after(last)) {
			last = m
		}
	}
	if text := v.nobodyHeard(); text != "" {
		if last != nil {
			text += "; " + last.node + " was the last known master"
		}
		return text + ". Check the nodes and their agents."
	}
	if last == nil {
		return ""
	}
	return fmt.Sprintf("%s was master in its last report (%s), but its current state is unknown: %s. Check that node.",
		last.node, ago(v.w.Now.Sub(last.at)), last.agentGone())
}

// nobodyHeard describes how long all agents have been offline. It returns "" if any is online or
// all sessions have expired.
func (v *view) nobodyHeard() string {
	var newest *member
	for _, node := range v.nodes() {
		m := v.on(node)[0]
		switch {
		case m.heard():
			return ""
		case m.rec.Alive && (newest == nil || m.after(newest)):
			newest = m
		}
	}
	if newest == nil {
		return ""
	}
	return fmt.Sprintf("no node of the group has reported for %s (%s: %s)",
		span(v.w.Now.Sub(newest.at)), newest.node, newest.agentGone())
}

// notKnown replaces the stale result of an instance check with a failure if all agents are offline.
func (v *view) notKnown(needs fleet.Kind, f *finding) {
	if text := v.nobodyHeard(); text != "" && needs != "" {
		f.bad = []string{text}
		f.rest(v.servers...)
	}
}

// deadFirst moves the instances check before the reports check if the latter found only
// unresponsive agents.
func (v *view) deadFirst(missing []fleet.Check) []fleet.Check {
	if len(missing) < 2 || missing[0].Name != CheckReports || missing[1].Name != CheckInstances {
		return missing
	}
	for _, node := range v.nodes() {
		if m := v.on(node)[0]; m.silence == "" && v.reportTrouble(m) != "" {
			return missing
		}
	}
	return slices.Concat([]fleet.Check{missing[1], missing[0]}, missing[2:])
}
