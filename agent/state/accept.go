package state

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Verdict is the decision on a goal read from Consul.
type Verdict int

// Results of CheckGoal.
const (
	// Take means the agent follows the goal.
	Take Verdict = iota
	// Wait means the plan is not committed yet. The previous goal stays in effect.
	Wait
	// Refuse means the agent keeps the previous goal and reports the reason.
	Refuse
)

// CheckGoal decides whether a node may follow a goal. The goal must be committed, must not lower the
// epoch, and must belong to the node's fleet (hazard K8). See "Records" in
// docs/internals/architecture.md.
func CheckGoal(node string, n Node, control fleet.Control, g fleet.Goal) (Verdict, string) {
	switch {
	case g.Node != node:
		return Refuse, fmt.Sprintf("the goal is for node %q, but this is %q", g.Node, node)
	case control.FleetID == "":
		return Wait, "no plan is committed yet"
	case n.FleetID != "" && control.FleetID != n.FleetID:
		return Refuse, fmt.Sprintf("Consul has fleet %s, but this node belongs to fleet %s: another fleet uses this key prefix, or "+
			"Consul was rebuilt; nothing was changed on this node", control.FleetID, n.FleetID)
	case g.FleetID != control.FleetID:
		return Refuse, fmt.Sprintf("the goal belongs to fleet %s, but the control record to fleet %s", g.FleetID, control.FleetID)
	case g.Epoch > control.Committed:
		return Wait, fmt.Sprintf("goal %d is waiting for its plan to be committed (last committed: %d)", g.Epoch, control.Committed)
	case g.Epoch < n.Epoch:
		return Refuse, fmt.Sprintf("goal %d is older than goal %d, which this node follows: Consul was restored from an older snapshot; "+
			"nothing was changed on this node", g.Epoch, n.Epoch)
	case slices.ContainsFunc(g.Instances, func(i fleet.InstanceGoal) bool { return i.Topology == fleet.Cluster && i.Cluster == nil && !i.Removed }):
		return Refuse, "the goal lacks a cluster's layout; nothing was changed on this node"
	}
	return Take, ""
}
