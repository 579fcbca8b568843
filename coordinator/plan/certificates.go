package plan

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// recertify lets one sentinel per group restart for a new certificate (promise one-at-a-time).
func recertify(goals map[string]*fleet.Goal, w fleet.State) {
	turns := map[string]string{}
	for node, goal := range goals {
		for i := range goal.Instances {
			g := &goal.Instances[i]
			if g.Kind != fleet.KindSentinel || !g.TLS.Switched() || g.Assigned != fleet.Running {
				continue
			}
			if _, known := turns[g.Group]; !known {
				turns[g.Group] = turnOf(w, g)
			}
			g.Recertify = turns[g.Group] == node
		}
	}
}

// turnOf returns the node whose sentinel may restart; it keeps the turn until done. It returns ""
// while a sentinel is missing, the master is flagged down or another operation is running.
func turnOf(w fleet.State, g *fleet.InstanceGoal) (node string) {
	for _, m := range g.Sentinels {
		r := w.Reports[m.Node]
		seen := r.Report.Instance(g.ID)
		if !r.Alive || w.WhyUnresponsive(m.Node) != "" || seen == nil || seen.Sentinel == nil || seen.Certificate == nil || strings.Contains(seen.Sentinel.MasterFlags, "down") {
			return ""
		}
		had := w.InstanceGoal(m.Node, g.Group, fleet.KindSentinel)
		if seen.Certificate.Due && seen.Certificate.Problem == "" && (node == "" || had != nil && had.Recertify) {
			node = m.Node
		}
	}
	for _, r := range w.Requests {
		begun := r.Phase != fleet.OperationPending && r.Phase != fleet.OperationDone
		if begun && !r.Rotates() && !r.Halted && r.Paused == "" && slices.Contains(r.Groups, g.Group) {
			return ""
		}
	}
	return node
}
