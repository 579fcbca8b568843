// Package removal is the operation that takes groups out of the fleet and keeps their data: by
// name, or to make one anew that never served.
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
)

// stopWithin is how long the instances may take to stop before the operation halts.
const stopWithin = 10 * time.Minute

// Kinds take groups out of the fleet, by name or to make them anew.
func Kinds() []operation.Kind {
	kind := operation.Kind{Phases: []fleet.RequestPhase{fleet.RequestBegun}, Next: next, Brief: true, Limit: stopWithin}
	remove, remake := kind, kind
	remove.Name = fleet.RequestRemove
	remove.Words = func(r fleet.Request) string { return "group " + strings.Join(r.Groups, ", ") + " is removed" }
	remake.Name = fleet.RequestRemake
	remake.Words = func(r fleet.Request) string {
		return "group " + strings.Join(r.Groups, ", ") + ", which never served, is taken down"
	}
	return []operation.Kind{remove, remake}
}

func next(w fleet.World, r fleet.Request, o operation.Options) (operation.Step, bool) {
	if r.Phase == fleet.RequestMade {
		return begin(w, r)
	}
	return leaveFleet(w, r, o.Late && o.Known != nil && o.Known(r.ID) >= stopWithin)
}

// begin looks once more: a group that serves by now has clients, and the operator
// was told of one that never did. Such a group stays.
func begin(w fleet.World, r fleet.Request) (operation.Step, bool) {
	var events []fleet.Event
	groups := r.Groups
	r.Groups = nil
	for _, name := range groups {
		rec, recorded := w.Groups[name]
		if recorded && r.Kind == fleet.RequestRemake && rec.Phase == fleet.PhaseServing {
			events = append(events, operation.Event(w, name, r, "group "+name+" keeps what it was made with",
				"it began to serve before operation "+r.ID+" was carried out"))
			continue
		}
		r.Groups = append(r.Groups, name)
		if recorded {
			events = append(events, operation.Event(w, name, r, removalInWords(r, name), "an operator asked for it: operation "+r.ID))
		}
	}
	if len(r.Groups) == 0 {
		r.Groups = groups
		s, due := operation.Finish(w, r, true, strings.Join(groups, ", ")+" began to serve meanwhile, and keeps what it was made with; nothing was changed on the nodes")
		s.Events = events
		return s, due
	}
	s, due := operation.Advance(w, r, fleet.RequestBegun, "")
	s.Events = events
	return s, due
}

// leaveFleet waits until all that reports is down, and then takes the groups' records
// out. What is left in the goals is for machines that are away (package plan).
func leaveFleet(w fleet.World, r fleet.Request, late bool) (operation.Step, bool) {
	var kept, away []string
	var waits string
	for _, name := range r.Groups {
		rec, recorded := w.Groups[name]
		if !recorded {
			kept = append(kept, leftData(w, name)...)
		}
		for _, node := range slices.Sorted(maps.Keys(w.Goals)) {
			report := w.Reports[node]
			for _, inst := range w.Goals[node].Instances {
				switch {
				case inst.Group != name || recorded && inst.GroupID != rec.ID:
				case late && inst.Removed && !plan.Down(w, node, inst):
					return haltOnStop(r, node, inst.ID, report.Report)
				case !inst.Removed || !plan.Down(w, node, inst):
					waits = cmp.Or(waits, fmt.Sprintf("waits until %s is stopped on %s", inst.ID, node))
				case !report.Alive || w.Silence(node) != "":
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
		return operation.Wait(r, waits)
	}
	outcome := "done: " + strings.Join(r.Groups, ", ") + " taken down"
	if len(kept) > 0 {
		outcome += "; data is kept in the folders " + strings.Join(kept, ", ")
	}
	if away = slices.Compact(away); len(away) > 0 {
		outcome += fmt.Sprintf("; %s did not report: what it runs is stopped when its agent is back, and its data is kept too", strings.Join(away, ", "))
	}
	s, _ := operation.Finish(w, r, false, outcome)
	for _, name := range r.Groups {
		s.Remove = append(s.Remove, name) // also where the record was lost: its secret may be there
		if _, recorded := w.Groups[name]; recorded {
			s.Events = append(s.Events, operation.Event(w, name, r, "group "+name+" is down, and its record is removed", strings.TrimPrefix(outcome, "done: ")))
		}
	}
	return s, true
}

// haltOnStop halts for an instance that its agent has not stopped.
func haltOnStop(r fleet.Request, node string, id fleet.InstanceID, report fleet.Report) (operation.Step, bool) {
	why := cmp.Or(report.Problem, "see the agent's log")
	if rep := report.Instance(id); rep != nil {
		why = cmp.Or(rep.Reason, why)
	}
	return operation.Halt(r, fmt.Sprintf("%s on %s has not stopped within %s (%s). Stop it there, then run redfleet operations resume %s", id, node, stopWithin, why, r.ID))
}

// leftData are the folders with data of a group that was not made yet: those of an earlier one of
// its name, or what it was to be made over.
func leftData(w fleet.World, name string) []string {
	var found []string
	for _, node := range slices.Sorted(maps.Keys(w.Reports)) {
		for _, i := range w.Reports[node].Report.Instances {
			if i.Group == name && i.Unit.State == "" && i.Dataset != nil && i.Dataset.Present {
				found = append(found, fmt.Sprintf("%s on %s", i.ID, node))
			}
		}
	}
	return found
}

func removalInWords(r fleet.Request, group string) string {
	if r.Kind == fleet.RequestRemake {
		return "group " + group + ", which never served, is taken down"
	}
	return "group " + group + " is removed, and its data is kept"
}
