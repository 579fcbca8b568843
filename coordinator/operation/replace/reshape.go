package replace

import (
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Reshape returns the operation that applies the spec's members, Sentinel settings and service name
// to serving groups. Groups progress independently, one change at a time.
func Reshape() operation.Kind {
	return operation.Kind{
		Name: fleet.OperationReshape, Phases: []fleet.OperationPhase{fleet.OperationRunning}, Next: reshape, Inherits: true, Undo: fleet.GroupSpec.WithShapeOf,
		Describe: func(op fleet.Operation) string {
			return "reconfiguration of " + strings.Join(op.Groups, ", ")
		},
	}
}

// reshape returns the next step. The operation starts only with its first change, so it can be
// aborted while waiting. Two that share a group both start immediately, so that the newer can take
// over.
func reshape(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	others := slices.DeleteFunc(Reshapes(state, op.Groups...), func(other fleet.Operation) bool { return other.ID == op.ID })
	if len(others) > 0 && !operation.Begun(op) {
		return takeOver(state, op, others)
	}
	// The spec belongs to the paused successor. Do not wait for a queued one, which may be waiting
	// for op.
	if i := slices.IndexFunc(others, func(other fleet.Operation) bool { return other.Paused != "" }); i >= 0 {
		return operation.Wait(op, "waiting for "+others[i].ID+" to take over")
	}
	var waits, away []string
	parts := state.Parts()
	for _, name := range op.Groups {
		sh, serves := shapeOf(parts.Of(name), name, op, o)
		if !serves {
			continue
		}
		if why := state.Dormant(name); why != "" {
			waits = append(waits, why)
			continue
		}
		v := sh.next()
		if v != nil && v.result != nil {
			op.Result = v.result
		}
		switch {
		case v == nil:
			away = append(away, sh.offlineSentinels()...)
		case v.failed != "":
			return operation.Halt(op, "group "+name+": "+v.failed+"; "+operation.HaltAdvice(state, op))
		case v.waits != "":
			waits = append(waits, "group "+name+": "+v.waits)
		default:
			if !operation.Begun(op) {
				op.Phase, op.Since = fleet.OperationRunning, state.Now
			}
			v.step.Operations = append(v.step.Operations, op)
			return v.step, true
		}
	}
	if len(waits) > 0 {
		return wait(state, op, waits[0])
	}
	return reshaped(state, op, away)
}

// Reshapes returns the unfinished reshape operations on any of groups.
func Reshapes(state fleet.State, groups ...string) []fleet.Operation {
	return open(state, fleet.OperationReshape, groups...)
}

func open(state fleet.State, kind fleet.OperationKind, groups ...string) []fleet.Operation {
	return slices.DeleteFunc(operation.Open(state), func(op fleet.Operation) bool {
		return op.Kind != kind || !slices.ContainsFunc(op.Groups, func(name string) bool { return slices.Contains(groups, name) })
	})
}

// takeOver starts op and removes its groups from older operations.
func takeOver(state fleet.State, op fleet.Operation, others []fleet.Operation) (operation.Step, bool) {
	s, due := operation.Advance(state, op, fleet.OperationRunning, "")
	for _, other := range others {
		if !operation.Begun(other) {
			continue
		}
		if rest := without(other.Groups, op.Groups...); len(rest) > 0 {
			other.Groups = rest
			s.Operations = append(s.Operations, other)
			continue
		}
		ended, _ := operation.Finish(state, other, true, "operation "+op.ID+" took over the remaining work")
		s.Operations = append(s.Operations, ended.Operations...)
	}
	return s, due
}

func reshaped(state fleet.State, op fleet.Operation, away []string) (operation.Step, bool) {
	gone := slices.DeleteFunc(slices.Clone(op.Groups), func(name string) bool { return serves(state, name) })
	groups := without(op.Groups, gone...)
	if len(groups) == 0 {
		return operation.Finish(state, op, true, "no longer serving: "+strings.Join(gone, ", "))
	}
	outcome := "reconfigured " + strings.Join(groups, ", ") + " as in the spec"
	if len(away) > 0 {
		outcome += "; down or not reporting, to be updated on return: " + strings.Join(away, ", ")
	}
	if len(gone) > 0 {
		outcome += "; skipped, no longer serving: " + strings.Join(gone, ", ")
	}
	s, due := operation.Finish(state, op, false, outcome)
	for _, name := range groups {
		s.Events = append(s.Events, operation.Completed(state, name, op, "reconfiguration", outcome))
	}
	return s, due
}

func serves(state fleet.State, name string) bool {
	_, named := state.Spec.Spec.Group(name)
	return named && state.Groups[name].Phase == fleet.PhaseServing
}

func without(list []string, these ...string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(name string) bool { return slices.Contains(these, name) })
}
