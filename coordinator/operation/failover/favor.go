package failover

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
)

// favorTimeout is how long a switchover without a target waits for the sentinels to prefer a replica.
const favorTimeout = 15 * time.Second

// favor starts a switchover without a target. If the group has a preferred replica, that gets the preferred priority
// first. The switchover itself accepts any replica, so the preference can only delay it.
func favor(state fleet.State, op fleet.Operation, busy, late bool) (operation.Step, bool) {
	if op.Phase == fleet.OperationPending {
		op.Favored = chooseFavored(state, op)
		if op.Favored != "" {
			return operation.Advance(state, op, fleet.OperationSteering, "")
		}
	}
	if op.Favored != "" {
		switch a := assess.ForSwitchover(state, group(op)); {
		case !canFavor(state, a, op, op.Favored):
			op.Favored = ""
		case dissentingSentinel(state, a.Name, op.Favored) != "" && state.Now.Sub(op.Since) < favorTimeout:
			return operation.Wait(op, waitsForSentinels(op.Favored))
		}
	}
	switch {
	case busy && late:
		return refuse(state, op, "timed out waiting for another switchover")
	case busy:
		return operation.Wait(op, waitsForOther)
	}
	return begin(state, op)
}

// chooseFavored returns the preferred node that a switchover should promote, or "" if steering is useless or unwise.
func chooseFavored(state fleet.State, op fleet.Operation) string {
	g, _ := state.Spec.Spec.Group(group(op))
	if !g.PreferredMaster.IsSet() || op.Drill != "" || !hasTimeToSteer(state, op) {
		return ""
	}
	a, preferred := assess.ForSwitchover(state, g.Name), state.PreferredNodes(g)
	if a.Master == nil {
		return ""
	}
	replicas := slices.DeleteFunc(switchover.Instances(state, g.Name, fleet.KindRedis), func(i switchover.Instance) bool {
		return !i.Promotable(a)
	})
	isOther := func(i switchover.Instance) bool { return !slices.Contains(preferred, i.Node) }
	if !slices.ContainsFunc(replicas, isOther) || len(assess.Engines(replicas)) > 1 {
		return ""
	}
	if i := slices.IndexFunc(preferred, func(node string) bool { return canFavor(state, a, op, node) }); i >= 0 {
		return preferred[i]
	}
	return ""
}

// canFavor reports whether a switchover should wait for the sentinels to prefer a node. During a rollout, that node
// must have had its turn.
func canFavor(state fleet.State, a fleet.Assessment, op fleet.Operation, node string) bool {
	if a.Master == nil || a.Master.Node == node || op.Node != "" && op.Node != a.Master.Node {
		return false
	}
	if s := state.Groups[a.Name].Settings; s != nil && s.Rolling != nil &&
		(!slices.Contains(s.Rolling.Given, node) || slices.Contains(s.Rolling.Awaited, node)) {
		return false
	}
	_, stopping := stoppingMaster(state, a.Master.Node, a.Name)
	return !stopping && assess.WhyNotSuccessor(state, a, node) == ""
}

// hasTimeToSteer reports whether steering ends within the first half of the time that the requester has. A retry does
// not steer.
func hasTimeToSteer(state fleet.State, op fleet.Operation) bool {
	fits := func(since time.Time, limit time.Duration) bool { return state.Now.Sub(since)+favorTimeout <= limit/2 }
	parent, settings := state.Operations[op.Parent], state.Groups[group(op)].Settings
	isEarlier := func(other fleet.Operation) bool { return other.ID != op.ID && group(other) == group(op) }
	switch window, inWindow := parent.Window(); {
	case op.Code == fleet.CodeUnitStopping, slices.ContainsFunc(AskedBy(state, parent), isEarlier):
		return false
	case inWindow:
		return fits(window.Opens, window.Closes.Sub(window.Opens))
	case parent.Kind == fleet.OperationDrain:
		return fits(parent.Since, parent.Within.Std())
	case parent.Kind == fleet.OperationRollout && settings != nil && settings.Rolling != nil:
		return fits(settings.Rolling.Since, parent.Rollout.Deadline.Std())
	}
	return true
}
