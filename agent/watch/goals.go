// Package watch follows what an agent reads from Consul: the node's goal, the control record, and the failover claims of
// the node's groups. The agent decides whether to accept a goal.
package watch

import (
	"context"
	"errors"
	"sync"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

// GoalUpdate is the latest state of the goal and control watches.
type GoalUpdate struct {
	Goal    Watched[fleet.Goal]
	Control Watched[fleet.Control]
	// ControlGone is set only if Consul confirmed that the control record is missing, never for
	// lack of a response (hazard K5).
	ControlGone bool
	// GoalRead is set once Consul has answered the goal query, even with no goal.
	GoalRead bool
}

// Watched is a watched record, decoded once rather than on every pass.
type Watched[T any] struct {
	// Present is set if the key has a value. Watched keys are created empty.
	Present bool
	Record  T
	index   uint64
	Err     error
}

// Decode decodes the entry of a watched key.
func Decode[T any](e consul.Entry) (t Watched[T]) {
	t.index = e.Index
	t.Present = len(e.Value) > 0
	if t.Present {
		t.Record, t.Err = records.Decode[T](e.Key, e.Value)
	}
	return t
}

// committed reports whether the goal's plan is committed, so that the control record is irrelevant
// until the next goal.
func (u GoalUpdate) committed() bool {
	if u.Control.Err != nil || u.ControlGone || u.Control.Record.FleetID == "" {
		return false
	}
	return !u.Goal.Present || u.Goal.Err == nil && u.Goal.Record.FleetID == u.Control.Record.FleetID &&
		u.Goal.Record.Epoch <= u.Control.Record.Committed
}

// goalMayBeLost reports whether the control record commits the goal although it was written neither with nor after
// it. Consul was then restored in between, and the goal's watch waits for an index that no longer exists (hazard K4).
func (u GoalUpdate) goalMayBeLost() bool {
	together := u.Control.index == u.Goal.index && u.Control.Record.Committed == u.Goal.Record.Epoch
	return u.Goal.Present && u.committed() && u.Control.index <= u.Goal.index && !together
}

// Goal holds the latest results of the watches. It is safe for concurrent use.
type Goal struct {
	Node   string
	Consul *consul.Client
	Keys   fleet.Keys
	// Answered is called for each answer about the goal, and Wake when the results have changed.
	Answered func(found bool)
	Wake     func()

	mu     sync.Mutex
	latest GoalUpdate
}

// Latest returns the latest results.
func (w *Goal) Latest() GoalUpdate {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.latest
}

func (w *Goal) set(change func(*GoalUpdate)) {
	w.mu.Lock()
	change(&w.latest)
	w.mu.Unlock()
	w.Wake()
}

// Run feeds the results from blocking queries on the goal and the control record. The latter
// changes with every plan for any node, so it is watched only until the goal is committed.
func (w *Goal) Run(ctx context.Context) error {
	done, changed := make(chan error, 2), make(chan struct{}, 1)
	go func() {
		done <- w.Consul.WatchKey(ctx, w.Keys.Goal(w.Node), func(e consul.Entry, found bool) {
			w.Answered(found)
			w.set(func(o *GoalUpdate) { o.Goal, o.GoalRead = Decode[fleet.Goal](e), true })
			wakeup.Send(changed)
		})
	}()
	go func() {
		var rechecked uint64 // a goal that was imported manually keeps looking lost
		done <- w.Consul.FollowKey(ctx, w.Keys.Control(), changed, func(e consul.Entry, found bool) (more bool) {
			w.set(func(o *GoalUpdate) { o.Control, o.ControlGone = Decode[fleet.Control](e), !found })
			o := w.Latest()
			if o.goalMayBeLost() && rechecked != o.Goal.index {
				rechecked = o.Goal.index
				w.Consul.RestartWatches()
			}
			return !o.committed()
		})
	}()
	err := <-done
	return errors.Join(err, <-done)
}
