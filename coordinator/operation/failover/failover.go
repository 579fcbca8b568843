// Package failover implements the switchover operation, which moves a master without losing writes.
package failover

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/ha/topology/sentinel"
)

// queueTimeout limits the wait to start. An operator does not expect a switchover to run much later.
const queueTimeout = time.Minute

// Kind returns the switchover operation.
func Kind() operation.Kind {
	return operation.Kind{
		Name:      fleet.OperationFailover,
		Phases:    []fleet.OperationPhase{fleet.OperationSteering, fleet.OperationRunning},
		Next:      operation.Gated(nextWithRecord),
		Brief:     true,
		KeepsSpec: true,
		Patience:  queueTimeout,
		Limit:     queueTimeout,
		Own:       startAutomatic,
		Describe:  describe,
	}
}

func startAutomatic(state fleet.State, o operation.Options) (operation.Step, bool) {
	if step, due := switchoverForStoppingMaster(state, o); due {
		return step, true
	}
	if step, due := switchoverForSlowDisk(state, o); due {
		return step, true
	}
	return switchoverForReturn(state, o)
}

// New returns the request for a switchover of a group. The caller may set Node, To, Force and Within.
func New(id, by string, now time.Time, group string) fleet.Operation {
	return operation.New(id, by, now, fleet.OperationFailover, []string{group})
}

func describe(op fleet.Operation) string {
	if op.Release {
		return "release of the master of " + group(op)
	}
	if op.To != "" {
		return "switchover of " + group(op) + " to " + op.To
	}
	return "switchover of " + group(op) + " from " + op.Node
}

func group(op fleet.Operation) string {
	if len(op.Groups) == 0 {
		return ""
	}
	return op.Groups[0]
}

// Result is how an operation stores a switchover's result and error.
type Result struct {
	Switched switchover.Result `json:"switched"`
	// At is the completion time on the coordinator's clock.
	At time.Time `json:"at,omitzero"`
	// Error describes a failure. Lossy is set if writes may be lost or the outcome is left to
	// Sentinel.
	Error string `json:"error,omitempty"`
	Lossy bool   `json:"lossy,omitempty"`
	// Unchanged is set if the failure left the group as it was.
	Unchanged bool `json:"unchanged,omitempty"`
}

func next(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	job, busy := o.Job(op)
	switch {
	case op.Release:
		return release(state, op)
	case job != nil && job.Running:
		return operation.Wait(op, job.Message)
	case job != nil:
		op.Result = job.Result
		return operation.Finish(state, op, job.Err != "", cmp.Or(job.Err, job.Message))
	case op.Phase == fleet.OperationPending && state.Missed(op):
		return operation.Finish(state, op, true, "the window closed before the switchover could start; nothing was changed")
	case op.To != "" && op.Phase != fleet.OperationRunning:
		return steer(state, op, busy, o.Late)
	case op.Phase != fleet.OperationRunning:
		return favor(state, op, busy, o.Late)
	case busy:
		return operation.Wait(op, waitsForOther)
	}
	return resumeInherited(state, op, o.Late || state.Missed(op))
}

const waitsForOther = "waiting for the switchover of another group"

func begin(state fleet.State, op fleet.Operation) (operation.Step, bool) {
	s, due := operation.Advance(state, op, fleet.OperationRunning, "")
	s.Job = &operation.Job{For: op, Task: operation.TaskSwitchover}
	return s, due
}

// resumeInherited resumes a switchover started by a previous leader. If the master has already moved, for
// any reason, the operation completes.
func resumeInherited(state fleet.State, op fleet.Operation, late bool) (operation.Step, bool) {
	a := assess.ForSwitchover(state, group(op))
	switch {
	case a.Master == nil && !late:
		return operation.Wait(op, "the coordinator leader changed during the switchover; waiting for the group to have a master")
	case a.Master == nil:
		return operation.Finish(state, op, true, "the coordinator leader changed during the switchover, and the group has no known master: "+a.Reason)
	case a.Master.Node == op.Node && late:
		return operation.Finish(state, op, true, "the coordinator leader changed during the switchover, and the master was not moved")
	case a.Master.Node == op.Node:
		return restart(op, a)
	}
	message := "the coordinator leader changed during the switchover, so the length of the write pause is unknown"
	return finishAsFound(state, op, a, message)
}

// restart runs a switchover again. The previous leader's write pause may have run to its end. It blocks the sentinels'
// connections too, so they reconnect, and until then the switchover would be refused.
func restart(op fleet.Operation, a fleet.Assessment) (operation.Step, bool) {
	for _, c := range a.Checks {
		if c.Name == sentinel.CheckMaster && !c.OK && !slices.Contains(op.Force, c.Name) {
			return operation.Wait(op, "the coordinator leader changed during the switchover; waiting for the sentinels to reach the master: "+c.Seen)
		}
	}
	return operation.Step{Job: &operation.Job{For: op, Task: operation.TaskSwitchover}}, true
}

// finishAsFound completes a switchover whose master was not moved by this coordinator.
func finishAsFound(state fleet.State, op fleet.Operation, a fleet.Assessment, message string) (operation.Step, bool) {
	change := switchover.Move{Group: group(op), MasterBefore: cmp.Or(op.Node, a.Master.Node), MasterAfter: a.Master.Node,
		At: op.At, Forced: append([]string{}, op.Force...)}
	d := switchover.Result{Move: change, Whole: assess.Verified(a), Why: a.Reason, Warnings: []string{message}}
	if state.Spec != nil {
		d.Fleet = state.Spec.Spec.Fleet.Name
	}
	if d.Whole {
		d.Why = ""
	}
	result := Result{Switched: d}
	if op.To != "" && op.To != a.Master.Node {
		result.Error = fmt.Sprintf("the master is on %s, not %s; %s", a.Master.Node, op.To, message)
	}
	op.Result, _ = json.Marshal(result) // cannot fail
	return operation.Finish(state, op, result.Error != "", cmp.Or(result.Error, fmt.Sprintf("the master is on %s; %s", a.Master.Node, message)))
}
