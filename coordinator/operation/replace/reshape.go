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
		Words: func(r fleet.Operation) string {
			return "change of members and sentinels of " + strings.Join(r.Groups, ", ")
		},
	}
}

// reshape returns the next step. The operation starts only with its first change, so it can be
// aborted while waiting. Two that share a group both start immediately, so that the newer can take
// over.
func reshape(w fleet.State, r fleet.Operation, o operation.Options) (operation.Step, bool) {
	others := slices.DeleteFunc(Reshapes(w, r.Groups...), func(other fleet.Operation) bool { return other.ID == r.ID })
	if len(others) > 0 && !operation.Begun(r) {
		return takeOver(w, r, others)
	}
	// The spec belongs to the paused successor. Do not wait for a queued one, which may be waiting
	// for r.
	if i := slices.IndexFunc(others, func(other fleet.Operation) bool { return other.Paused != "" }); i >= 0 {
		return operation.Wait(r, "waiting for "+others[i].ID+" to take over")
	}
	var waits, away []string
	parts := w.Parts()
	for _, name := range r.Groups {
		g, serves := shapeOf(parts.Of(name), name, r, o)
		if !serves {
			continue
		}
		if why := w.Dormant(name); why != "" {
			waits = append(waits, why)
			continue
		}
		v := g.next()
		if v != nil && v.result != nil {
			r.Result = v.result
		}
		switch {
		case v == nil:
			away = append(away, g.offlineSentinels()...)
		case v.failed != "":
			return operation.Halt(r, "group "+name+": "+v.failed+"; roll back with redfleet spec revert, or continue with redfleet operations resume")
		case v.waits != "":
			waits = append(waits, "group "+name+": "+v.waits)
		default:
			if !operation.Begun(r) {
				r.Phase, r.Since = fleet.OperationRunning, w.Now
			}
			v.step.Requests = append(v.step.Requests, r)
			return v.step, true
		}
	}
	if len(waits) > 0 {
		return wait(w, r, waits[0])
	}
	return reshaped(w, r, away)
}

// Reshapes returns the unfinished reshape operations on any of groups.
func Reshapes(w fleet.State, groups ...string) []fleet.Operation {
	return open(w, fleet.OperationReshape, groups...)
}

func open(w fleet.State, kind fleet.OperationKind, groups ...string) []fleet.Operation {
	return slices.DeleteFunc(operation.Open(w), func(r fleet.Operation) bool {
		return r.Kind != kind || !slices.ContainsFunc(r.Groups, func(name string) bool { return slices.Contains(groups, name) })
	})
}

// takeOver starts r and removes its groups from older operations.
func takeOver(w fleet.State, r fleet.Operation, others []fleet.Operation) (operation.Step, bool) {
	s, due := operation.Advance(w, r, fleet.OperationRunning, "")
	for _, other := range others {
		if !operation.Begun(other) {
			continue
		}
		if rest := without(other.Groups, r.Groups...); len(rest) > 0 {
			other.Groups = rest
			s.Requests = append(s.Requests, other)
			continue
		}
		ended, _ := operation.Finish(w, other, true, "operation "+r.ID+" took over the remaining work")
		s.Requests = append(s.Requests, ended.Requests...)
	}
	return s, due
}

func reshaped(w fleet.State, r fleet.Operation, away []string) (operation.Step, bool) {
	gone := slices.DeleteFunc(slices.Clone(r.Groups), func(name string) bool { return serves(w, name) })
	groups := without(r.Groups, gone...)
	if len(groups) == 0 {
		return operation.Finish(w, r, true, "no longer serving: "+strings.Join(gone, ", "))
	}
	outcome := "members and sentinels of " + strings.Join(groups, ", ") + " match the spec"
	if len(away) > 0 {
		outcome += "; down or not reporting, to be updated on return: " + strings.Join(away, ", ")
	}
	if len(gone) > 0 {
		outcome += "; skipped, no longer serving: " + strings.Join(gone, ", ")
	}
	s, due := operation.Finish(w, r, false, outcome)
	for _, name := range groups {
		s.Events = append(s.Events, operation.Completed(w, name, r, "change of members and sentinels", outcome))
	}
	return s, due
}

func serves(w fleet.State, name string) bool {
	_, named := w.Spec.Spec.Group(name)
	return named && w.Groups[name].Phase == fleet.PhaseServing
}

func without(list []string, these ...string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(name string) bool { return slices.Contains(these, name) })
}
