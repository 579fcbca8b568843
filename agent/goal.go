package agent

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/agent/watch"
	"github.com/redfleet/redfleet/internal/fleet"
)

// reviewGoal accepts the goal in Consul if it is valid and committed. Otherwise the previous goal
// stays in effect, and the report explains any refusal.
func (a *agent) reviewGoal(ctx context.Context, o watch.GoalUpdate) {
	if a.diverged(o) {
		a.rejectGoal(fleet.GoalDiverged)
		a.problem.code = fleet.CodeGoalDiverged
		return
	}
	if !o.Goal.Present || !o.Control.Present {
		// An emptied Consul looks like a restored one until the control record is found missing too.
		if a.problem.code == fleet.CodeGoalDiverged {
			a.problem = message{}
		}
		return // not written yet, or Consul is empty: keep the last goal (K5)
	}
	switch {
	case o.Goal.Err != nil:
		a.rejectGoal(fmt.Sprintf("rejected the goal in Consul and kept the previous one: %v", o.Goal.Err))
		return
	case o.Control.Err != nil:
		a.rejectGoal(fmt.Sprintf("rejected the control record in Consul: %v", o.Control.Err))
		return
	}
	goal := o.Goal.Record
	verdict, reason := state.CheckGoal(a.cfg.Node, a.node, o.Control.Record, goal)
	if verdict == state.Take && a.losesSite(goal) {
		verdict, reason = state.Refuse, "the goal lacks a group's site settings; nothing was changed on this node"
	}
	if verdict == state.Take && a.losesTLS(goal) {
		verdict, reason = state.Refuse, "the goal lacks a group's TLS settings; nothing was changed on this node"
	}
	if verdict == state.Take && a.skipsTLS(goal) {
		verdict, reason = state.Refuse, "the goal has a group's TLS settings from before they were rolled back, as after a Consul "+
			"restore; reapply the spec that rolled them back; nothing was changed on this node"
	}
	switch verdict {
	case state.Refuse:
		a.rejectGoal(reason)
	case state.Wait:
		a.problem = message{}
	case state.Take:
		a.problem = message{}
		// Store the goal again if a crash came between writing the goal and node files, or if an
		// older agent stored it without the fields it did not know.
		if a.goal != nil && reflect.DeepEqual(*a.goal, goal) && a.node.Epoch == goal.Epoch && a.node.FleetID == goal.FleetID {
			return
		}
		if err := a.acceptGoal(ctx, goal); err != nil {
			a.rejectGoal(fmt.Sprintf("cannot save goal %d to disk: %v", goal.Epoch, err))
		}
	}
}

func (a *agent) rejectGoal(reason string) {
	if a.problem.text != reason {
		a.log.Error(reason)
	}
	a.problem = message{text: reason}
}

// acceptGoal persists the goal and its epoch, and then makes it current.
func (a *agent) acceptGoal(ctx context.Context, goal fleet.Goal) error {
	if err := a.noteCopiedVolume(ctx); err != nil {
		return err
	}
	if err := a.applier.NoteAddresses(ctx, a.goal, goal); err != nil {
		return err
	}
	err := a.effects.Do(ctx, LabelGoal, func(context.Context) error { return a.store.SaveGoal(goal) })
	if err != nil {
		return err
	}
	next := a.node
	next.FleetID, next.Epoch = goal.FleetID, goal.Epoch
	if err := a.saveNode(ctx, next); err != nil {
		return err
	}
	a.forgetRoles(goal)
	a.goal = &goal
	a.settings.ResetExpected()
	a.log.WithField("epoch", goal.Epoch).Info("accepted a new goal")
	return nil
}

// forgetRoles drops the roles of instances not in next, so that recreating a group is not reported
// as a failover.
func (a *agent) forgetRoles(next fleet.Goal) {
	for id, in := range a.instances {
		same := func(g fleet.InstanceGoal) bool {
			was, known := a.instanceGoal(id)
			return g.ID == id && known && g.GroupID == was.GroupID
		}
		if !slices.ContainsFunc(next.Instances, same) {
			in.lastRole, in.lastMaster = "", fleet.Addr{}
		}
	}
}

func (a *agent) saveNode(ctx context.Context, n state.Node) error {
	if err := a.effects.Do(ctx, LabelNode, func(context.Context) error { return a.store.SaveNode(n) }); err != nil {
		return err
	}
	a.node = n
	return nil
}

// instanceGoal returns an instance of the current goal.
func (a *agent) instanceGoal(id fleet.InstanceID) (fleet.InstanceGoal, bool) {
	for _, g := range a.goal.Instances {
		if g.ID == id {
			return g, true
		}
	}
	return fleet.InstanceGoal{}, false
}
