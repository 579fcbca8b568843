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
func (t *term) planWithinLimits(state fleet.State, next func(fleet.State) plan.Plan) plan.Plan {
	frozen := map[string]string{}
	if t.oversized.spec == t.specIndex {
		maps.Copy(frozen, t.oversized.decisions)
	}
	for {
		p := next(withoutGroups(state, frozen))
		group, why := largestGrowth(state, p)
		if group == "" || frozen[group] != "" {
			t.noteFrozen(state, frozen)
			return p
		}
		frozen[group] = why
	}
}

// withoutGroups hides the spec and the record of some groups. The planner keeps the goals of a group that has neither.
func withoutGroups(state fleet.State, groups map[string]string) fleet.State {
	if len(groups) == 0 || state.Spec == nil {
		return state
	}
	spec := *state.Spec
	spec.Spec.Groups = slices.DeleteFunc(slices.Clone(spec.Spec.Groups), func(g fleet.GroupSpec) bool { return groups[g.Name] != "" })
	state.Spec, state.Groups = &spec, maps.Clone(state.Groups)
	maps.DeleteFunc(state.Groups, func(name string, _ fleet.Group) bool { return groups[name] != "" })
	return state
}

// largestGrowth returns the group that adds most to the first goal that is too large, or an empty name if all fit.
func largestGrowth(state fleet.State, p plan.Plan) (group, why string) {
	for _, goal := range p.Goals {
		size := encodedSize(goal)
		if size <= fleet.MaxRecordBytes {
			continue
		}
		growth := map[string]int{}
		for _, inst := range goal.Instances {
			growth[inst.Group] += encodedSize(inst)
		}
		for _, inst := range state.Goals[goal.Node].Instances {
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
func (t *term) noteFrozen(state fleet.State, frozen map[string]string) {
	var events []fleet.Event
	for _, group := range slices.Sorted(maps.Keys(frozen)) {
		if t.oversized.frozen[group] == "" {
			events = append(events, fleet.Event{At: state.Now, Group: group, What: "changes to group " + group + " are not applied", Why: frozen[group] + ". " + shrinkAdvice})
		}
	}
	t.events.logEvents(events)
	ops, _ := t.events.eventOps(events) // they consist of strings
	t.events.pending, t.oversized.frozen = append(t.events.pending, ops...), frozen
}

// haltFrozen stops an operation that waits in a frozen group, since its steps do not reach the nodes. A switchover
// continues. It reports whether it wrote.
func (t *term) haltFrozen(ctx context.Context, entries []consul.Entry, state fleet.State) (bool, error) {
	if len(t.oversized.frozen) == 0 {
		return false, nil
	}
	for _, op := range operation.Open(state) {
		kind, _ := kinds.All().Of(op.Kind)
		for _, group := range op.Groups {
			if why := t.oversized.frozen[group]; why != "" && operation.Begun(op) && !op.Halted && (!kind.Brief || op.Kind == fleet.OperationSettings) {
				return true, t.stopOperation(ctx, entries, state, op, why)
			}
		}
	}
	return false, nil
}

// haltOversized stops the operation whose step Consul refused for its size. It reports whether it wrote.
func (t *term) haltOversized(ctx context.Context, entries []consul.Entry, state fleet.State, step operation.Step, refusal error) (bool, error) {
	open := slices.DeleteFunc(operation.Open(state), func(op fleet.Operation) bool { return op.Halted })
	// A step can also end other operations, and need not write its own.
	for _, owns := range []func(fleet.Operation) bool{
		func(op fleet.Operation) bool {
			return slices.ContainsFunc(step.Operations, func(next fleet.Operation) bool { return next.ID == op.ID && next.Phase != fleet.OperationDone })
		},
		func(op fleet.Operation) bool {
			return slices.ContainsFunc(step.Operations, func(next fleet.Operation) bool { return next.ID == op.ID })
		},
		func(op fleet.Operation) bool {
			return slices.ContainsFunc(step.Groups, func(g fleet.Group) bool { return slices.Contains(op.Groups, g.Name) })
		},
	} {
		if i := slices.IndexFunc(open, owns); i >= 0 {
			return true, t.stopOperation(ctx, entries, state, open[i], "its next step cannot be written: "+refusal.Error())
		}
	}
	t.log.WithError(refusal).Warn("an automatic operation was not started")
	return false, nil
}

// stopOperation halts op. It refuses op instead if op has not started or is a settings change, which
// the next change replaces.
func (t *term) stopOperation(ctx context.Context, entries []consul.Entry, state fleet.State, op fleet.Operation, why string) error {
	why += ". " + shrinkAdvice
	step, _ := operation.Finish(state, op, true, why)
	what := "operation " + op.ID + " was refused"
	if operation.Begun(op) && op.Kind != fleet.OperationSettings {
		step, _ = operation.Halt(op, why)
		what = "operation " + op.ID + " has halted"
	}
	var events []fleet.Event
	for _, group := range op.Groups[:min(len(op.Groups), operation.AtOnce)] {
		events = append(events, operation.Event(state, group, op, what, why))
	}
	ops, err := t.events.eventOps(events)
	if err != nil {
		return err
	}
	value, err := records.Encode(step.Operations[0])
	if err != nil {
		return err
	}
	key := t.keys.Operation(op.ID)
	if err := t.writeLabeled(ctx, LabelRequest, append(ops, consul.CAS(key, value, consul.IndexOf(entries, key)))); err != nil {
		return err
	}
	t.events.logEvents(events)
	return nil
}
