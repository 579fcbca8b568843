// Package failover implements the switchover operation, which moves a master without losing writes.
package failover

import (
	"cmp"
	"encoding/json"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/fleet"
)

// queueTimeout limits the wait to start. An operator does not expect a switchover to run much later.
const queueTimeout = time.Minute

// Kind returns the switchover operation.
func Kind() operation.Kind {
	return operation.Kind{
		Name: fleet.OperationFailover, Phases: []fleet.OperationPhase{fleet.OperationSteering, fleet.OperationRunning}, Next: next, Brief: true, KeepsSpec: true, Patience: queueTimeout, Limit: queueTimeout, Own: switchoverForStoppingMaster,
		Words: describe,
	}
}

func describe(r fleet.Operation) string {
	if r.To != "" {
		return "switchover of " + group(r) + " to " + r.To
	}
	return "switchover of " + group(r) + " from " + r.Node
}

func group(r fleet.Operation) string {
	if len(r.Groups) == 0 {
		return ""
	}
	return r.Groups[0]
}

// Result is a switchover's outcome for the CLI.
type Result struct {
	Switched drill.Switched `json:"switched"`
	// At is the completion time on the coordinator's clock.
	At time.Time `json:"at,omitzero"`
	// Error describes a failure. Lossy is set if writes may be lost or the outcome is left to
	// Sentinel.
	Error string `json:"error,omitempty"`
	Lossy bool   `json:"lossy,omitempty"`
	// Unchanged is set if the failure left the group as it was.
	Unchanged bool `json:"unchanged,omitempty"`
}

func next(w fleet.State, r fleet.Operation, o operation.Options) (operation.Step, bool) {
	var moved *operation.Moved
	busy := false
	if o.Moved != nil {
		moved, busy = o.Moved(r.ID)
	}
	switch {
	case moved != nil && !moved.Over:
		return operation.Wait(r, moved.Says)
	case moved != nil:
		r.Result = moved.Result
		return operation.Finish(w, r, moved.Failed, moved.Says)
	case r.Phase == fleet.OperationPending && w.Missed(r):
		return operation.Finish(w, r, true, "the window closed before the switchover could start; nothing was changed")
	case r.To != "" && r.Phase != fleet.OperationRunning:
		return steer(w, r, busy, o.Late)
	case busy:
		return operation.Wait(r, waitsForOther)
	case r.Phase == fleet.OperationPending:
		return begin(w, r)
	}
	return resumeInherited(w, r, o.Late || w.Missed(r))
}

const waitsForOther = "waiting for the switchover of another group"

func begin(w fleet.State, r fleet.Operation) (operation.Step, bool) {
	s, due := operation.Advance(w, r, fleet.OperationRunning, "")
	s.Move = &operation.Move{For: r, Group: group(r), From: r.Node}
	return s, due
}

// resumeInherited resumes a switchover started by a previous leader. If the master has already moved, for
// any reason, the operation completes.
func resumeInherited(w fleet.State, r fleet.Operation, late bool) (operation.Step, bool) {
	a := assess.Group(w, group(r))
	switch {
	case a.Master == nil && !late:
		return operation.Wait(r, "the coordinator leader changed during the switchover; waiting for the group to have a master")
	case a.Master == nil:
		return operation.Finish(w, r, true, "the coordinator leader changed during the switchover, and the group has no known master: "+a.Reason)
	case a.Master.Node == r.Node && late:
		return operation.Finish(w, r, true, "the coordinator leader changed during the switchover, and the master was not moved")
	case a.Master.Node == r.Node:
		return operation.Step{Move: &operation.Move{For: r, Group: group(r), From: r.Node}}, true
	}
	said := "the coordinator leader changed during the switchover, so the length of the write pause is unknown"
	return finishAsFound(w, r, a, said)
}

// finishAsFound completes a switchover whose master was not moved by this coordinator.
func finishAsFound(w fleet.State, r fleet.Operation, a fleet.Assessment, said string) (operation.Step, bool) {
	d := drill.Switched{Move: drill.Move{Group: group(r), MasterBefore: cmp.Or(r.Node, a.Master.Node), MasterAfter: a.Master.Node, At: r.At, Forced: append([]string{}, r.Force...)},
		Whole: assess.Verified(a), Why: a.Reason, Warnings: []string{said}}
	if w.Spec != nil {
		d.Fleet = w.Spec.Spec.Fleet.Name
	}
	if d.Whole {
		d.Why = ""
	}
	result := Result{Switched: d}
	if r.To != "" && r.To != a.Master.Node {
		result.Error = fmt.Sprintf("the master is on %s, not %s; %s", a.Master.Node, r.To, said)
	}
	r.Result, _ = json.Marshal(result) // cannot fail
	return operation.Finish(w, r, result.Error != "", cmp.Or(result.Error, fmt.Sprintf("the master is on %s; %s", a.Master.Node, said)))
}
