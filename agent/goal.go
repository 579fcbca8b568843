package agent

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"

	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

// goalUpdate is the latest state of the goal and control watches.
type goalUpdate struct {
	goal    watchedRecord[fleet.Goal]
	control watchedRecord[fleet.Control]
	// controlGone is set only if Consul confirmed that the control record is missing, never for
	// lack of a response (hazard K5).
	controlGone bool
	// goalRead is set once Consul has answered the goal query, even with no goal.
	goalRead bool
}

// watchedRecord is a watched record, decoded once rather than on every pass.
type watchedRecord[T any] struct {
	// present is set if the key has a value. Watched keys are created empty.
	present bool
	record  T
	index   uint64
	err     error
}

func decodeWatched[T any](e consul.Entry) (t watchedRecord[T]) {
	t.index = e.Index
	t.present = len(e.Value) > 0
	if t.present {
		t.record, t.err = records.Decode[T](e.Key, e.Value)
	}
	return t
}

// committed reports whether the goal's plan is committed, so that the control record is irrelevant
// until the next goal.
func (u goalUpdate) committed() bool {
	if u.control.err != nil || u.controlGone || u.control.record.FleetID == "" {
		return false
	}
	return !u.goal.present || u.goal.err == nil && u.goal.record.FleetID == u.control.record.FleetID &&
		u.goal.record.Epoch <= u.control.record.Committed
}

// goalMayBeLost reports whether the control record commits the goal although it was written neither with nor after
// it. Consul was then restored in between, and the goal's watch waits for an index that no longer exists (hazard K4).
func (u goalUpdate) goalMayBeLost() bool {
	together := u.control.index == u.goal.index && u.control.record.Committed == u.goal.record.Epoch
	return u.goal.present && u.committed() && u.control.index <= u.goal.index && !together
}

// watchGoal feeds a.offers from blocking queries on the goal and the control record. The latter
// changes with every plan for any node, so it is watched only until the goal is committed.
func (a *agent) watchGoal(ctx context.Context) error {
	done, changed := make(chan error, 2), make(chan struct{}, 1)
	go func() {
		done <- a.client.WatchKey(ctx, a.keys.Goal(a.cfg.Node), func(e consul.Entry, found bool) {
			a.monitoring.SetConsulUp(true)
			if !found {
				a.pub.Recheck() // Consul may have lost its state, including the session (K5)
			}
			a.updates.set(func(o *goalUpdate) { o.goal, o.goalRead = decodeWatched[fleet.Goal](e), true })
			wakeup.Send(changed)
		})
	}()
	go func() {
		var rechecked uint64 // a goal that was imported manually keeps looking lost
		done <- a.client.FollowKey(ctx, a.keys.Control(), changed, func(e consul.Entry, found bool) (more bool) {
			a.updates.set(func(o *goalUpdate) { o.control, o.controlGone = decodeWatched[fleet.Control](e), !found })
			o := a.updates.get()
			if o.goalMayBeLost() && rechecked != o.goal.index {
				rechecked = o.goal.index
				a.client.RestartWatches()
			}
			return !o.committed()
		})
	}()
	err := <-done
	return errors.Join(err, <-done)
}

// reviewGoal accepts the goal in Consul if it is valid and committed. Otherwise the previous goal
// stays in effect, and the report explains any refusal.
func (a *agent) reviewGoal(ctx context.Context) {
	o := a.updates.get()
	if a.diverged(o) {
		a.rejectGoal(fleet.GoalDiverged)
		a.problem.code = fleet.CodeGoalDiverged
		return
	}
	if !o.goal.present || !o.control.present {
		// An emptied Consul looks like a restored one until the control record is found missing too.
		if a.problem.code == fleet.CodeGoalDiverged {
			a.problem = message{}
		}
		return // not written yet, or Consul is empty: keep the last goal (K5)
	}
	switch {
	case o.goal.err != nil:
		a.rejectGoal(fmt.Sprintf("rejected the goal in Consul and kept the previous one: %v", o.goal.err))
		return
	case o.control.err != nil:
		a.rejectGoal(fmt.Sprintf("rejected the control record in Consul: %v", o.control.err))
		return
	}
	goal := o.goal.record
	verdict, reason := state.CheckGoal(a.cfg.Node, a.node, o.control.record, goal)
	if verdict == state.Take && a.losesSite(goal) {
		verdict, reason = state.Refuse, "the goal lacks a group's site settings because the leading coordinator runs an older release; "+
			"upgrade it; nothing was changed on this node"
	}
	if verdict == state.Take && a.losesTLS(goal) {
		verdict, reason = state.Refuse, "the goal lacks a group's TLS settings because the leading coordinator runs an older release; "+
			"upgrade it; nothing was changed on this node"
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

// goalUpdates holds the latest watch results and wakes the loop.
type goalUpdates struct {
	mu     sync.Mutex
	latest goalUpdate
	wake   chan struct{}
}

func newGoalUpdates() *goalUpdates { return &goalUpdates{wake: make(chan struct{}, 1)} }

func (u *goalUpdates) set(change func(*goalUpdate)) {
	u.mu.Lock()
	change(&u.latest)
	u.mu.Unlock()
	u.wakeUp()
}

// wakeUp triggers a pass without blocking.
func (u *goalUpdates) wakeUp() { wakeup.Send(u.wake) }

func (u *goalUpdates) get() goalUpdate {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.latest
}
