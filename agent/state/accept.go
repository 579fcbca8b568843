package state

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Verdict is the decision on a goal read from Consul.
type Verdict int

// Results of Judge.
const (
	// Take means the agent follows the goal.
	Take Verdict = iota
	// Wait means the plan is not committed yet. The previous goal stays in effect.
	Wait
	// Refuse means the agent keeps the previous goal and reports the reason.
	Refuse
)

// Judge decides whether a node may follow a goal. The goal must be committed, must not lower the
// epoch, and must belong to the node's fleet (hazard K8). See "Records" in
// docs/internals/architecture.md.
func Judge(node string, n Node, control fleet.Control, g fleet.Goal) (Verdict, string) {
	switch {
	case g.Node != node:
		return Refuse, fmt.Sprintf("the goal is for node %q, this is %q", g.Node, node)
	case control.FleetID == "":
		return Wait, "no plan is committed yet"
	case n.FleetID != "" && control.FleetID != n.FleetID:
		return Refuse, fmt.Sprintf("Consul holds fleet %s, this node belongs to fleet %s: another fleet uses this prefix, or Consul was rebuilt; nothing is changed here", control.FleetID, n.FleetID)
	case g.FleetID != control.FleetID:
		return Refuse, fmt.Sprintf("the goal is of fleet %s, the control record of fleet %s", g.FleetID, control.FleetID)
	case g.Epoch > control.Committed:
		return Wait, fmt.Sprintf("goal %d waits for its plan to be committed (%d is)", g.Epoch, control.Committed)
	case g.Epoch < n.Epoch:
		return Refuse, fmt.Sprintf("goal %d is older than goal %d, which this node follows: Consul was restored from an older snapshot; nothing is changed here", g.Epoch, n.Epoch)
	case slices.ContainsFunc(g.Instances, func(i fleet.InstanceGoal) bool { return i.Topology == fleet.Cluster && i.Cluster == nil && !i.Removed }):
		return Refuse, "the goal has a cluster without its layout: the coordinator that leads is of an older release; upgrade it; nothing is changed here"
	}
	return Take, ""
}
