package coordinator

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Operations only advance when the plan is written, and one at a time. This file keeps a record that Consul would
// refuse for its size from blocking the others (hazard K3).

// shrinkAdvice is the advice for every record that is too large.
const shrinkAdvice = "Apply a spec with fewer or shorter user rules and directives, or change fewer groups at a time"

// oversized holds, by group, why its records cannot be written.
type oversized struct {
	// decisions are the new groups whose first records Consul refused, under the spec with this index.
	decisions map[string]string
	spec      uint64
	// frozen are the groups that the last plan left as they are.
	frozen map[string]string
}

// refuseDecision keeps a group from being created until the spec changes.
func (t *term) refuseDecision(group string, err error) {
	if t.oversized.spec != t.specIndex || t.oversized.decisions == nil {
		t.oversized.decisions, t.oversized.spec = map[string]string{}, t.specIndex
	}
	t.oversized.decisions[group] = fmt.Sprintf("the records of group %s cannot be written: %v", group, err)
}

// planWithinLimits returns the plan of next, without the changes of the groups that would make a record too large. Such a
// group keeps its goals on all nodes, and an event says why.
func (t *term) planWithinLimits(w fleet.State, next func(fleet.State) plan.Plan) plan.Plan {
	frozen := map[string]string{}
	if t.oversized.spec == t.specIndex {
		maps.Copy(frozen, t.oversized.decisions)
	}
	for {
		p := next(withoutGroups(w, frozen))
		group, why := largestGrowth(w, p)
		if group == "" || frozen[group] != "" {
			t.noteFrozen(w, frozen)
			return p
		}
		frozen[group] = why
	}
}

// withoutGroups hides the spec and the record of some groups. The planner keeps the goals of a group that has neither.
func withoutGroups(w fleet.State, groups map[string]string) fleet.State {
	if len(groups) == 0 || w.Spec == nil {
		return w
	}
	spec := *w.Spec
	spec.Spec.Groups = slices.DeleteFunc(slices.Clone(spec.Spec.Groups), func(g fleet.GroupSpec) bool { return groups[g.Name] != "" })
	w.Spec, w.Groups = &spec, maps.Clone(w.Groups)
	maps.DeleteFunc(w.Groups, func(name string, _ fleet.Group) bool { return groups[name] != "" })
	return w
}

// largestGrowth returns the group that adds most to the first goal that is too large, or an empty name if all fit.
func largestGrowth(w fleet.State, p plan.Plan) (group, why string) {
	for _, goal := range p.Goals {
		size := encodedSize(goal)
		if size <= fleet.MaxRecordBytes {
			continue
		}
		growth := map[string]int{}
		for _, inst := range goal.Instances {
			growth[inst.Group] += encodedSize(inst)
		}
		for _, inst := range w.Goals[goal.Node].Instances {
			growth[inst.Group] -= encodedSize(inst)
		}
		for _, name := range slices.Sorted(maps.Keys(growth)) {
			if growth[name] > growth[group] {
				group = name
			}
		}
		if group != "" {
			return group, fmt.Sprintf("with group %s, the goal of node %s would be too large for Consul (more than %d KiB)", group, goal.Node, fleet.MaxRecordBytes>>10)
		}
	}
	return "", ""
}

func encodedSize(record any) int {
	b, _ := json.Marshal(record) // the write reports an error
	return len(b)
}

// noteFrozen queues an event for each group that is newly frozen.
func (t *term) noteFrozen(w fleet.State, frozen map[string]string) {
	var events []fleet.Event
	for _, group := range slices.Sorted(maps.Keys(frozen)) {
		if t.oversized.frozen[group] == "" {
			events = append(events, fleet.Event{At: w.Now, Group: group, What: "changes to group " + group + " are not applied", Why: frozen[group] + ". " + shrinkAdvice})
		}
	}
	t.events.logEvents(events)
	ops, _ := t.events.eventOps(events) // they consist of strings
	t.events.pending, t.oversized.frozen = append(t.events.pending, ops...), frozen
}

// haltFrozen stops an operation that waits in a frozen group, since its steps do not reach the nodes. A switchover
// continues. It reports whether it wrote.
func (t *term) haltFrozen(ctx context.Context, entries []consul.Entry, w fleet.State) (bool, error) {
	if len(t.oversized.frozen) == 0 {
		return false, nil
	}
	for _, r := range operation.Open(w) {
		kind, _ := kinds.All().Of(r.Kind)
		for _, group := range r.Groups {
			if why := t.oversized.frozen[group]; why != "" && operation.Begun(r) && !r.Halted && (!kind.Brief || r.Kind == fleet.OperationSettings) {
				return true, t.stopOperation(ctx, entries, w, r, why)
			}
		}
	}
	return false, nil
}

// haltOversized stops the operation whose step Consul refused for its size. It reports whether it wrote.
func (t *term) haltOversized(ctx context.Context, entries []consul.Entry, w fleet.State, step operation.Step, refusal error) (bool, error) {
	open := slices.DeleteFunc(operation.Open(w), func(r fleet.Operation) bool { return r.Halted })
	// A step can also end other operations, and need not write its own.
	for _, owns := range []func(fleet.Operation) bool{
		func(r fleet.Operation) bool {
			return slices.ContainsFunc(step.Requests, func(next fleet.Operation) bool { return next.ID == r.ID && next.Phase != fleet.OperationDone })
		},
		func(r fleet.Operation) bool {
			return slices.ContainsFunc(step.Requests, func(next fleet.Operation) bool { return next.ID == r.ID })
		},
		func(r fleet.Operation) bool {
			return slices.ContainsFunc(step.Groups, func(g fleet.Group) bool { return slices.Contains(r.Groups, g.Name) })
		},
	} {
		if i := slices.IndexFunc(open, owns); i >= 0 {
			return true, t.stopOperation(ctx, entries, w, open[i], "its next step cannot be written: "+refusal.Error())
		}
	}
	t.log.WithError(refusal).Warn("an automatic operation was not started")
	return false, nil
}

// stopOperation halts r. It refuses r instead if r has not started or is a settings change, which
// the next change replaces.
func (t *term) stopOperation(ctx context.Context, entries []consul.Entry, w fleet.State, r fleet.Operation, why string) error {
	why += ". " + shrinkAdvice
	step, _ := operation.Finish(w, r, true, why)
	what := "operation " + r.ID + " was refused"
	if operation.Begun(r) && r.Kind != fleet.OperationSettings {
		step, _ = operation.Halt(r, why)
		what = "operation " + r.ID + " has halted"
	}
	var events []fleet.Event
	for _, group := range r.Groups[:min(len(r.Groups), operation.AtOnce)] {
		events = append(events, operation.Event(w, group, r, what, why))
	}
	ops, err := t.events.eventOps(events)
	if err != nil {
		return err
	}
	value, err := records.Encode(step.Requests[0])
	if err != nil {
		return err
	}
	key := t.keys.Operation(r.ID)
	if err := t.writeLabeled(ctx, LabelRequest, append(ops, consul.CAS(key, value, consul.IndexOf(entries, key)))); err != nil {
		return err
	}
	t.events.logEvents(events)
	return nil
}
