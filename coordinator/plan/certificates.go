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

// withTLS adopts a newer TLS stage from the members' reports, as after a Consul restore. A report
// cannot move the group closer to plaintext than both its record and its spec g.
func withTLS(w fleet.State, g fleet.GroupSpec, rec fleet.Group, p *Plan) fleet.Group {
	was := rec.TLS
	for _, node := range nodes(w.Reports) {
		for _, i := range w.Reports[node].Report.Instances {
			if i.GroupID != rec.ID || i.TLS.Step <= rec.TLS.Step {
				continue
			}
			made := AsMade(w, g, rec)
			if slices.Contains(slices.Concat(made.Nodes, made.Sentinel.Nodes), node) && (i.TLS.Stage.From(was.Stage) || i.TLS.Stage.From(g.TLS)) {
				rec.TLS = i.TLS.Recorded()
			}
		}
	}
	if rec.TLS != was {
		p.Update = append(slices.DeleteFunc(p.Update, func(u fleet.Group) bool { return u.ID == rec.ID }), rec)
		p.Events = append(p.Events, fleet.Event{At: w.Now, Group: rec.Name, What: "group " + rec.Name + " stays at TLS stage " + string(rec.TLS.Stage),
			Why: "its instances report that stage, and the group record was outdated"})
	}
	return rec
}
