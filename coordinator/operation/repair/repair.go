// Package repair implements cluster repair. Lossless fixes are applied immediately; others need an
// operator's choice. Find decides from live server state, and the coordinator starts a repair
// automatically if the reports show a fault.
package repair

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/slotmove"
	"github.com/redfleet/redfleet/internal/fleet"
)

// queueTimeout is how long a repair may wait to start.
const queueTimeout = 2 * time.Minute

// Kind returns the cluster repair operation. Repairs are short, so they may run between the jobs of
// other operations.
func Kind() operation.Kind {
	return operation.Kind{
		Name: fleet.OperationRepair, Phases: []fleet.OperationPhase{fleet.OperationRunning}, Next: next, Own: startAutomatic, Brief: true, KeepsSpec: true, Patience: queueTimeout,
		Describe: func(op fleet.Operation) string { return "repair of cluster " + strings.Join(op.Groups, ", ") },
	}
}

// New returns the record of a new repair.
func New(id, by string, now time.Time, group string, choice fleet.RepairChoice) fleet.Operation {
	op := operation.New(id, by, now, fleet.OperationRepair, []string{group})
	op.Cluster.Choice = choice
	return op
}

// Result is the outcome of a repair job and its operation.
type Result struct {
	Repaired []Finding `json:"mended"`
	Left     []Finding `json:"left"`
	// Retire lists the node IDs that all instances must forget.
	Retire []string `json:"retire,omitempty"`
	// Error is why the repair stopped early. Code classifies it.
	Error string     `json:"error,omitempty"`
	Code  fleet.Code `json:"error_code,omitempty"`
}

// ResultOf returns op's result, which is zero until its job has run.
func ResultOf(op fleet.Operation) (result Result) {
	_ = json.Unmarshal(op.Result, &result) // empty until completion
	return result
}

func next(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	rec := state.Groups[strings.Join(op.Groups, ",")]
	if rec.Cluster == nil || rec.Phase != fleet.PhaseServing {
		return operation.Finish(state, op, true, "the group is not a cluster or has never served; nothing was changed")
	}
	switch done, busy := o.Job(op); {
	case done != nil:
		return finish(state, op, rec, *done)
	case busy && operation.Begun(op):
		return operation.Step{}, false
	case busy:
		return operation.Wait(op, "waiting for the current cluster job to finish")
	case promotionIsOff(state, op):
		return operation.Finish(state, op, false, "the promotion is no longer due; see redfleet status "+rec.Name)
	}
	s, due := operation.Advance(state, op, fleet.OperationRunning, "")
	s.Job = &operation.Job{For: s.Operations[0], Task: operation.TaskRepair}
	return s, due
}

func finish(state fleet.State, op fleet.Operation, rec fleet.Group, done operation.Done) (operation.Step, bool) {
	op.Result = done.Result
	result := ResultOf(op)
	result.Error, result.Code = done.Err, done.Code
	op.Result, _ = json.Marshal(result) // cannot fail
	op.Cluster = slotmove.Count(op.Cluster, done.Err, done.Code)
	op.Cluster.Round++
	var messages []string
	var events []fleet.Event
	for _, f := range result.Repaired {
		messages = append(messages, f.What+": "+f.Repair)
		events = append(events, operation.Event(state, rec.Name, op, "repaired: "+f.What+": "+f.Repair, "requested by "+op.By+": operation "+op.ID))
	}
	for _, f := range result.Left {
		messages = append(messages, "not repaired: "+f.What)
	}
	failed := len(result.Left) > 0 || done.Err != ""
	why := slotmove.GiveUp(op.Cluster, done.Err, done.Code, maxFailures)
	if why != "" && op.ByCode() == fleet.CodeAutoRepair {
		why += "; then run redfleet cluster repair " + rec.Name
		messages, events = append(messages, "automatic repair has stopped: "+why), append(events, operation.Event(state, rec.Name, op, "automatic repair of cluster "+rec.Name+" has stopped", why))
	} else if done.Err != "" {
		messages = append(messages, done.Err)
	}
	s, due := operation.Finish(state, op, failed, cmp.Or(strings.Join(messages, "; "), "no problems found"))
	s.Events = events
	if len(result.Retire) > 0 {
		rec.Cluster = rec.Cluster.Clone()
		rec.Cluster.Retired = slices.Concat(rec.Cluster.Retired, result.Retire)
		s.Groups = []fleet.Group{rec}
	}
	return s, due
}
