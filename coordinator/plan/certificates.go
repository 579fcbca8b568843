package plan

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// recertify lets one sentinel per group restart for a new certificate (promise one-at-a-time).
func recertify(goals map[string]*fleet.Goal, state fleet.State) {
	turns := map[string]string{}
	for node, goal := range goals {
		for i := range goal.Instances {
			g := &goal.Instances[i]
			if g.Kind != fleet.KindSentinel || !g.TLS.Switched() || g.Assigned != fleet.Running {
				continue
			}
			if _, known := turns[g.Group]; !known {
				turns[g.Group] = turnOf(state, g)
			}
			g.Recertify = turns[g.Group] == node
		}
	}
}

// turnOf returns the node whose sentinel may restart; it keeps the turn until done. It returns ""
// while a sentinel is missing, the master is flagged down or another operation is running.
func turnOf(state fleet.State, g *fleet.InstanceGoal) (node string) {
	for _, m := range g.Sentinels {
		seen := health.Observe(state, m.Node, g.ID).Current()
		if seen == nil || seen.Sentinel == nil || seen.Certificate == nil || strings.Contains(seen.Sentinel.MasterFlags, "down") {
			return ""
		}
		had := state.InstanceGoal(m.Node, g.Group, fleet.KindSentinel)
		hasTurn := had != nil && had.Recertify
		if seen.Certificate.Due && seen.Certificate.Problem == "" && (node == "" || hasTurn) {
			node = m.Node
		}
	}
	for _, op := range state.Operations {
		begun := op.Phase != fleet.OperationPending && op.Phase != fleet.OperationDone
		if begun && !op.Rotates() && !op.Halted && op.Paused == "" && slices.Contains(op.Groups, g.Group) {
			return ""
		}
	}
	return node
}

// withTLS adopts a newer TLS stage from the members' reports, as after a Consul restore. A report
// cannot move the group closer to plaintext than both its record and its spec g.
func withTLS(state fleet.State, g fleet.GroupSpec, rec fleet.Group, p *Plan) fleet.Group {
	was := rec.TLS
	for _, node := range nodes(state.Reports) {
		for _, i := range state.Reports[node].Report.Instances {
			if i.GroupID != rec.ID || i.TLS.Step <= rec.TLS.Step {
				continue
			}
			deployed := DeployedSpec(state, g, rec)
			if slices.Contains(slices.Concat(deployed.Nodes, deployed.Sentinel.Nodes), node) && (i.TLS.Stage.From(was.Stage) || i.TLS.Stage.From(g.TLS)) {
				rec.TLS = i.TLS.Recorded()
			}
		}
	}
	if rec.TLS != was {
		p.Update = append(slices.DeleteFunc(p.Update, func(u fleet.Group) bool { return u.ID == rec.ID }), rec)
		p.Events = append(p.Events, fleet.Event{At: state.Now, Group: rec.Name, What: "group " + rec.Name + " stays at TLS stage " + string(rec.TLS.Stage),
			Why: "its instances report that stage, and the group record was outdated"})
	}
	return rec
}
