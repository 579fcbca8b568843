// Package removal implements the operations that remove a group, recreate a group that never
// served, and purge a removed group's data. Only the purge deletes data.
//
// A purge stays in the goals for at most two minutes, so that an old goal cannot delete data later.
package removal

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// stopTimeout is how long the instances may take to stop before the operation halts.
const stopTimeout = 10 * time.Minute

// Kinds returns the remove and remake operations.
func Kinds() []operation.Kind {
	kind := operation.Kind{Phases: []fleet.OperationPhase{fleet.OperationRunning}, Next: next, Brief: true, Limit: stopTimeout}
	remove, remake := kind, kind
	remove.Name = fleet.OperationRemove
	remove.Describe = func(op fleet.Operation) string { return "removal of group " + strings.Join(op.Groups, ", ") }
	remake.Name = fleet.OperationRemake
	remake.Describe = func(op fleet.Operation) string {
		return "teardown of group " + strings.Join(op.Groups, ", ") + ", which never served"
	}
	return []operation.Kind{remove, remake}
}

func next(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	if op.Phase == fleet.OperationPending {
		return begin(state, op)
	}
	late := o.Late && o.Known != nil && o.Known(op.ID) >= stopTimeout
	return leaveFleet(state, op, late && !state.AdvancedWithin(stopTimeout, op.Groups...))
}

// begin starts the removal. A remake skips groups that have started serving since the operator
// confirmed, as they may have clients.
func begin(state fleet.State, op fleet.Operation) (operation.Step, bool) {
	var events []fleet.Event
	groups := op.Groups
	op.Groups = nil
	for _, name := range groups {
		rec, recorded := state.Groups[name]
		if recorded && op.Kind == fleet.OperationRemake && rec.Phase == fleet.PhaseServing {
			events = append(events, operation.Event(state, name, op, "group "+name+" keeps its original configuration",
				"it started serving before operation "+op.ID+" ran"))
			continue
		}
		op.Groups = append(op.Groups, name)
		if recorded {
			events = append(events, operation.Event(state, name, op, describeRemoval(op, name), "requested by an operator: operation "+op.ID))
		}
	}
	if len(op.Groups) == 0 {
		op.Groups = groups
		s, due := operation.Finish(state, op, true, strings.Join(groups, ", ")+" has since started serving and keeps its original "+
			"configuration; nothing was changed on the nodes")
		s.Events = events
		return s, due
	}
	s, due := operation.Advance(state, op, fleet.OperationRunning, "")
	s.Events = events
	return s, due
}

// leaveFleet waits for the instances on online nodes to stop, and then deletes the groups' records.
// Package plan keeps the goals of offline nodes.
func leaveFleet(state fleet.State, op fleet.Operation, late bool) (operation.Step, bool) {
	var kept, away []string
	var waits string
	for _, name := range op.Groups {
		rec, recorded := state.Groups[name]
		if !recorded {
			kept = append(kept, leftData(state, name)...)
		}
		for _, node := range slices.Sorted(maps.Keys(state.Goals)) {
			report := state.Reports[node]
			for _, inst := range state.Goals[node].Instances {
				switch {
				case inst.Group != name || recorded && inst.GroupID != rec.ID:
				case late && inst.Removed && !plan.Down(state, node, inst):
					return haltOnStop(op, node, inst.ID, report.Report)
				case !inst.Removed || !plan.Down(state, node, inst):
					waits = cmp.Or(waits, fmt.Sprintf("waiting for %s to stop on %s", inst.ID, node))
				case !health.IsOnline(state, node):
					away = append(away, node)
				default:
					if rep := report.Report.Instance(inst.ID); rep != nil && rep.Dataset != nil && rep.Dataset.Present {
						kept = append(kept, fmt.Sprintf("%s on %s", inst.ID, node))
					}
				}
			}
		}
	}
	if waits != "" {
		return operation.Wait(op, waits)
	}
	outcome := strings.Join(op.Groups, ", ") + " stopped"
	if len(kept) > 0 {
		outcome += "; data is kept in the directories " + strings.Join(kept, ", ")
	}
	if away = slices.Compact(away); len(away) > 0 {
		outcome += fmt.Sprintf("; %s did not report: the instances there will stop when the agent returns, and their data is also kept", strings.Join(away, ", "))
	}
	s, _ := operation.Finish(state, op, false, outcome)
	for _, name := range op.Groups {
		s.Remove = append(s.Remove, name) // the secret may exist even if the record was lost
		if _, recorded := state.Groups[name]; recorded {
			s.Events = append(s.Events, operation.Event(state, name, op, "group "+name+" was stopped and its record removed", outcome))
		}
	}
	return s, true
}

// haltOnStop halts for an instance that its agent has not stopped.
func haltOnStop(op fleet.Operation, node string, id fleet.InstanceID, report fleet.Report) (operation.Step, bool) {
	why := cmp.Or(report.Problem, "see the agent's log")
	if rep := report.Instance(id); rep != nil {
		why = cmp.Or(rep.Reason, why)
	}
	return operation.Halt(op, fmt.Sprintf("%s on %s has not stopped within %s (%s). Stop it there, then run redfleet operations resume %s", id, node, stopTimeout, why, op.ID))
}

// leftData lists the existing data directories of a group that has no record.
func leftData(state fleet.State, name string) []string {
	var found []string
	for _, node := range slices.Sorted(maps.Keys(state.Reports)) {
		for _, i := range state.Reports[node].Report.Instances {
			if i.Group == name && i.Unit.State == "" && i.Dataset != nil && i.Dataset.Present {
				found = append(found, fmt.Sprintf("%s on %s", i.ID, node))
			}
		}
	}
	return found
}

func describeRemoval(op fleet.Operation, group string) string {
	if op.Kind == fleet.OperationRemake {
		return "tearing down group " + group + ", which never served"
	}
	return "removing group " + group + " and keeping its data"
}
