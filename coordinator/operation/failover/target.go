package failover

import (
	"fmt"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
)

// steerTimeout is how long the sentinels may take to prefer a replica. They read its priority every 10 s.
const steerTimeout = 30 * time.Second

// steer prepares a switchover to a specific node. Package plan gives that node's server the
// preferred priority from OperationSteering until the operation ends, so no cleanup is needed. The
// other replicas stay promotable.
func steer(state fleet.State, op fleet.Operation, busy, late bool) (operation.Step, bool) {
	a := assess.ForSwitchover(state, group(op))
	if a.Master != nil && (a.Master.Node == op.To || op.Node != "" && a.Master.Node != op.Node) {
		return finishAsFound(state, op, a, "this operation did not move it")
	}
	if why := switchover.WhyNotTarget(state, a, op.To); why != "" {
		return refuse(state, op, why)
	}
	if op.Code == fleet.CodeMasterReturn {
		if why := whyReturnYields(state, a, op); why != "" {
			return refuse(state, op, why)
		}
	}
	if op.Phase == fleet.OperationPending {
		op.Node = a.Master.Node
		return operation.Advance(state, op, fleet.OperationSteering, "")
	}
	switch node := dissentingSentinel(state, group(op), op.To); {
	case node != "" && state.Now.Sub(op.Since) >= steerTimeout:
		return refuse(state, op, fmt.Sprintf("after %s, the sentinel on %s still does not prefer %s", steerTimeout, node, op.To))
	case node != "":
		return operation.Wait(op, waitsForSentinels(op.To))
	case busy && late:
		return refuse(state, op, "timed out waiting for another switchover")
	case busy:
		return operation.Wait(op, waitsForOther)
	}
	return begin(state, op)
}

func waitsForSentinels(to string) string {
	return "waiting up to 10 s for the sentinels to prefer " + to + "; writes continue"
}

func refuse(state fleet.State, op fleet.Operation, why string) (operation.Step, bool) {
	return operation.Finish(state, op, true, why+"; the master was not moved")
}

// dissentingSentinel returns a node whose sentinel might promote another replica, or "".
func dissentingSentinel(state fleet.State, group, to string) string {
	for _, i := range switchover.Instances(state, group, fleet.KindRedis) {
		preferred := i.Redis != nil && i.Redis.ReplicaPriority == fleet.PreferredPriority
		if i.Node == to && i.Goal.Synchronous > 0 && preferred {
			return "" // the agents choose, and they read the priority several times a second
		}
	}
	for _, i := range switchover.Instances(state, group, fleet.KindSentinel) {
		if server, _ := i.Goal.Server(to); i.Sentinel != nil && !switchover.Chooses(i.Sentinel.Replicas, server.Addr) {
			return i.Node
		}
	}
	return ""
}
