package assess

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// heard: the agent of its node is there, and tells what changes.
func (m *member) heard() bool { return m.rec.Alive && m.silence == "" }

// agentGone is a sentence about an agent that is not heard.
func (m *member) agentGone() string {
	if !m.rec.Alive {
		return "its agent is gone"
	}
	return "its agent " + m.silence
}

// unheardNodes are the nodes of the group of whose instances nobody tells now.
func (v *view) unheardNodes() []string {
	return slices.DeleteFunc(v.nodes(), func(node string) bool {
		return !slices.ContainsFunc(v.on(node), func(m *member) bool { return m.unknown })
	})
}

// unheard says of a group that served that nothing is known of its master: it is
// neither known to serve nor known to be down. Empty where more is known, or where even
// the sessions of its agents have ended.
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
			text += "; " + last.node + " was the master then"
		}
		return text + ". Look at the machines and their agents."
	}
	if last == nil {
		return ""
	}
	return fmt.Sprintf("%s was the master by its last report, %s, and nobody can tell whether it is now: %s. Look at that machine.",
		last.node, ago(v.w.Now.Sub(last.at)), last.agentGone())
}

// nobodyHeard says since when no agent of the group was heard; empty while one is, and
// where they are gone for good.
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
	return fmt.Sprintf("nobody of the group has been heard since the last report %s ago (%s: %s)",
		span(v.w.Now.Sub(newest.at)), newest.node, newest.agentGone())
}

// notKnown has a check that needs instances say that it knows nothing, instead of what it
// made of the last reports of a group that is not heard.
func (v *view) notKnown(needs fleet.Kind, f *finding) {
	if text := v.nobodyHeard(); text != "" && needs != "" {
		f.bad = []string{text}
		f.rest(v.servers...)
	}
}

// deadFirst puts what is down before the silence of the agents that went with it.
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
