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
		Words: func(r fleet.Operation) string { return "repair of cluster " + strings.Join(r.Groups, ", ") },
	}
}

// New returns the record of a new repair.
func New(id, by string, now time.Time, group string, choice fleet.RepairChoice) fleet.Operation {
	r := operation.New(id, by, now, fleet.OperationRepair, []string{group})
	r.Cluster.Choice = choice
	return r
}

// Result is the outcome of a repair job and its operation.
type Result struct {
	Mended []Finding `json:"mended"`
	Left   []Finding `json:"left"`
	// Retire lists the node IDs that all instances must forget.
	Retire []string `json:"retire,omitempty"`
	// Error is why the repair stopped early. Code classifies it.
	Error string     `json:"error,omitempty"`
	Code  fleet.Code `json:"error_code,omitempty"`
}

// ResultOf returns r's result, which is zero until its job has run.
func ResultOf(r fleet.Operation) (result Result) {
	_ = json.Unmarshal(r.Result, &result) // empty until completion
	return result
}

func next(w fleet.State, r fleet.Operation, o operation.Options) (operation.Step, bool) {
	rec := w.Groups[strings.Join(r.Groups, ",")]
	if rec.Cluster == nil || rec.Phase != fleet.PhaseServing {
		return operation.Finish(w, r, true, "the group is not a cluster or has never served; nothing was changed")
	}
	switch done, busy := o.Job(r); {
	case done != nil:
		return finish(w, r, rec, *done)
	case busy && operation.Begun(r):
		return operation.Step{}, false
	case busy:
		return operation.Wait(r, "waiting for the current cluster job to finish")
	}
	s, due := operation.Advance(w, r, fleet.OperationRunning, "")
	s.Job = &operation.Job{For: s.Requests[0], Task: operation.TaskRepair}
	return s, due
}

func finish(w fleet.State, r fleet.Operation, rec fleet.Group, done operation.Done) (operation.Step, bool) {
	r.Result = done.Result
	result := ResultOf(r)
	result.Error, result.Code = done.Err, done.Code
	r.Result, _ = json.Marshal(result) // cannot fail
	r.Cluster = slotmove.Count(r.Cluster, done.Err, done.Code)
	r.Cluster.Round++
	var told []string
	var events []fleet.Event
	for _, f := range result.Mended {
		told = append(told, f.What+": "+f.Mend)
		events = append(events, operation.Event(w, rec.Name, r, "repaired: "+f.What+": "+f.Mend, "requested by "+r.By+": operation "+r.ID))
	}
	for _, f := range result.Left {
		told = append(told, "not repaired: "+f.What)
	}
	failed := len(result.Left) > 0 || done.Err != ""
	why := slotmove.GiveUp(r.Cluster, done.Err, done.Code, maxFailures)
	if why != "" && r.ByCode() == fleet.CodeAutoRepair {
		why += "; then run redfleet cluster repair " + rec.Name
		told, events = append(told, "automatic repair has stopped: "+why), append(events, operation.Event(w, rec.Name, r, "automatic repair of cluster "+rec.Name+" has stopped", why))
	} else if done.Err != "" {
		told = append(told, done.Err)
	}
	s, due := operation.Finish(w, r, failed, cmp.Or(strings.Join(told, "; "), "no problems found"))
	if s.Events = events; len(result.Retire) > 0 {
		rec.Cluster = rec.Cluster.Clone()
		rec.Cluster.Retired = slices.Concat(rec.Cluster.Retired, result.Retire)
		s.Groups = []fleet.Group{rec}
	}
	return s, due
}
