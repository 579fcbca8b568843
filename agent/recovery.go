package agent

import (
	"slices"

	"github.com/redfleet/redfleet/agent/watch"
	"github.com/redfleet/redfleet/internal/fleet"
)

// diverged reports whether Consul has this fleet's records, but no goal that descends from the node's.
func (a *agent) diverged(o watch.GoalUpdate) bool {
	if a.goal == nil || !o.GoalRead || o.Goal.Err != nil || o.Control.Record.FleetID != a.goal.FleetID {
		return false
	}
	return o.Goal.Record.Omits(*a.goal)
}

// recovery returns what the agent offers to a Consul that lacks the control record or the node's goal. It is nil
// otherwise, also while Consul does not answer (hazard K5). A secret that cannot be read
// from the disk is left out: another node of its group may have it.
func (a *agent) recovery() *fleet.Recovery {
	o := a.goals.Latest()
	diverged := a.diverged(o)
	if a.goal == nil || a.node.FleetID == "" || !o.ControlGone && !diverged {
		return nil
	}
	r := &fleet.Recovery{
		Format: fleet.Format, Node: a.cfg.Node, Agent: a.node.Agent,
		FleetID: a.node.FleetID, Epoch: a.node.Epoch, Goal: *a.goal, Diverged: diverged,
	}
	var groups []string
	for _, g := range a.goal.Instances {
		if slices.Contains(groups, g.Group) {
			continue
		}
		groups = append(groups, g.Group)
		if sec, found, err := a.store.Secret(g.Group); err == nil && found && sec.GroupID == g.GroupID {
			r.Secrets = append(r.Secrets, sec)
		}
	}
	return r
}
