package operation

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// CheckOpen returns an error if op has finished or is being aborted.
func CheckOpen(op fleet.Operation) error {
	switch {
	case op.Phase == fleet.OperationDone:
		return fmt.Errorf("%s has already finished: %s", op.ID, op.OutcomeText())
	case op.AbortedBy != "":
		return fmt.Errorf("%s was aborted by %s, and ends once no server is restarting", op.ID, op.AbortedBy)
	}
	return nil
}

// Pause returns op marked as paused. Agents still carry out goals already issued. A brief operation
// can be paused only before it starts.
func (k Kinds) Pause(op fleet.Operation, by string) (fleet.Operation, error) {
	if err := CheckOpen(op); err != nil {
		return op, err
	}
	switch {
	case op.Into != "":
		return op, k.runsInCommand(op)
	case op.Paused != "":
		return op, fmt.Errorf("%s was already paused by %s", op.ID, op.Paused)
	case op.Halted:
		return op, fmt.Errorf("%s is already %s", op.ID, op.Waits)
	case k.isBrief(op) && Begun(op):
		return op, fmt.Errorf("%s (%s) has already started and will finish shortly", op.ID, k.Describe(op))
	}
	op.Paused = by
	return op, nil
}

func (k Kinds) runsInCommand(op fleet.Operation) error {
	return fmt.Errorf("%s (%s) runs in a command started by %s; to cancel it, stop that command", op.ID, k.Describe(op), op.By)
}

// Resume returns op with its pause or halt cleared.
func Resume(op fleet.Operation) (fleet.Operation, error) {
	if err := CheckOpen(op); err != nil {
		return op, err
	}
	if op.Paused == "" && !op.Halted {
		return op, fmt.Errorf("%s is not paused", op.ID)
	}
	op.Paused, op.Halted, op.Resumed = "", false, op.Halted
	op.SetWaits("")
	return op, nil
}

// Held returns the event for an operator's action on op, such as a pause.
func (k Kinds) Held(op fleet.Operation, done, by string, now time.Time) fleet.Event {
	return fleet.Event{At: now, Who: by, Group: strings.Join(op.Groups, ","), Node: op.Node, What: done + ": " + k.Describe(op), Why: "requested by an operator: operation " + op.ID}
}

// Abort cancels an operation that has changed nothing, and returns it with the reverted spec. A
// started operation must finish or be superseded, so that no group is left half changed.
func (k Kinds) Abort(state fleet.State, op fleet.Operation, by string) (fleet.Operation, fleet.SpecRecord, error) {
	var spec fleet.SpecRecord
	if state.Spec != nil {
		spec = *state.Spec
	}
	kind, known := k.Of(op.Kind)
	switch {
	case op.Phase == fleet.OperationDone:
		return op, spec, fmt.Errorf("%s has already finished: %s", op.ID, op.OutcomeText())
	case op.Into != "":
		return op, spec, k.runsInCommand(op)
	case op.Halted && kind.KeepsSpec: // there is no spec to revert
		return op, spec, fmt.Errorf("%s (%s) has already started and is %s", op.ID, k.Describe(op), op.Waits)
	case op.Halted:
		return op, spec, fmt.Errorf("%s (%s) has already started and is halted; %s %[1]s", op.ID, k.Describe(op), HaltAdvice(state, op))
	case op.Paused != "" && (Begun(op) || hasChanged(state, op)):
		return op, spec, fmt.Errorf("%s (%s) has already started; to complete it, run redfleet operations resume %s", op.ID, k.Describe(op), op.ID)
	case k.isBrief(op) && (Begun(op) || hasChanged(state, op)):
		return op, spec, fmt.Errorf("%s (%s) has already started and will finish shortly", op.ID, k.Describe(op))
	case Begun(op) || hasChanged(state, op):
		return op, spec, fmt.Errorf("%s (%s) has already started and must run to completion; to pause it, run redfleet operations pause %s", op.ID, k.Describe(op), op.ID)
	case !known || !kind.KeepsSpec && len(op.Before)+len(op.Added) == 0:
		return op, spec, fmt.Errorf("%s (%s) cannot be aborted: it did not record the previous spec; apply the spec that you want", op.ID, k.Describe(op))
	}
	for _, other := range Open(state) {
		if other.ID > op.ID && other.Into == "" && (touches(other, op) || touches(other, fleet.Operation{Groups: op.Added})) { // other builds on op's spec
			return op, spec, fmt.Errorf("%s (%s) was requested later; abort that first", other.ID, k.Describe(other))
		}
	}
	before := kind.reverted(state, spec, op)
	if wrong := NewlyWrong(spec.Spec, before.Spec); wrong != "" && len(before.Spec.Groups) > 0 { // a new fleet has no groups
		return op, spec, fmt.Errorf("%s (%s) cannot be aborted: the previous spec conflicts with later changes to the fleet (%s); apply "+
			"the spec that you want",
			op.ID, k.Describe(op), wrong)
	}
	op.Aborted = true
	s, _ := Finish(state, op, true, by+" aborted it before anything was changed")
	return s.Operations[0], before, nil
}

// HaltAdvice returns the ways to go on after op has halted. It ends with the command that resumes op.
func HaltAdvice(state fleet.State, op fleet.Operation) string {
	const resume = "continue with redfleet operations resume"
	switch {
	case op.IsRestart():
		return "end it with redfleet operations abort, or " + resume
	case len(op.Before) > 0 && !slices.ContainsFunc(op.Before, func(was fleet.GroupSpec) bool { return specDiffers(state, was) }):
		return resume // spec revert would undo an earlier change
	}
	return "roll back with redfleet spec revert, or " + resume
}

func specDiffers(state fleet.State, was fleet.GroupSpec) bool {
	is, _ := state.Spec.Spec.Group(was.Name)
	both := fleet.Spec{Groups: []fleet.GroupSpec{was, is}}.WithDefaults().Groups
	return !reflect.DeepEqual(both[0], both[1])
}

// hasChanged reports whether op has modified a group. A multi-group operation does so before its phase
// advances.
func hasChanged(state fleet.State, op fleet.Operation) bool {
	return slices.ContainsFunc(op.Groups, func(name string) bool {
		rec := state.Groups[name]
		return rec.Members != nil && rec.Members.Request == op.ID || rec.Settings != nil && rec.Settings.Request == op.ID
	})
}

// Upon records the previous spec of op's groups in op, for Abort. If next drops a group that never
// served, it also records the groups added in its place.
func Upon(before, next fleet.SpecRecord, op fleet.Operation) fleet.Operation {
	op.Before = slices.DeleteFunc(slices.Clone(before.Spec.Groups), func(g fleet.GroupSpec) bool { return !slices.Contains(op.Groups, g.Name) })
	op.Marks = &fleet.SpecEntries{Passwords: only(before.Passwords, op.Groups), InitialMaster: only(before.InitialMaster, op.Groups), Adopt: only(before.Adopt, op.Groups)}
	stays := func(name string) bool { _, named := next.Spec.Group(name); return named }
	if op.Kind != fleet.OperationRemake || !slices.ContainsFunc(op.Groups, func(name string) bool { return !stays(name) }) {
		return op // any added groups are unrelated to op
	}
	for _, g := range next.Spec.Groups {
		if _, was := before.Spec.Group(g.Name); !was {
			op.Added = append(op.Added, g.Name)
		}
	}
	return op
}

func only[V any](m map[string]V, groups []string) map[string]V {
	m = maps.Clone(m)
	maps.DeleteFunc(m, func(name string, _ V) bool { return !slices.Contains(groups, name) })
	return m
}

// reverted returns rec with op's changes reverted. An added group is kept if it has been elected.
func (k Kind) reverted(state fleet.State, rec fleet.SpecRecord, op fleet.Operation) fleet.SpecRecord {
	for _, name := range op.Added {
		if _, elected := state.Groups[name]; !elected {
			rec = Without(rec, name)
		}
	}
	rec.Spec.Groups = slices.Clone(rec.Spec.Groups)
	for _, was := range op.Before {
		i := slices.IndexFunc(rec.Spec.Groups, func(g fleet.GroupSpec) bool { return g.Name == was.Name })
		switch {
		case k.Undo != nil && i >= 0:
			rec.Spec.Groups[i] = k.Undo(rec.Spec.Groups[i], was)
		case i >= 0:
			rec.Spec.Groups[i] = was
		case k.Undo == nil: // otherwise another operation removed the group
			rec.Spec.Groups = append(rec.Spec.Groups, was)
		}
		if k.Undo == nil && op.Marks != nil {
			rec.Passwords = withEntryRestored(rec.Passwords, op.Marks.Passwords, was.Name)
			rec.InitialMaster = withEntryRestored(rec.InitialMaster, op.Marks.InitialMaster, was.Name)
			rec.Adopt = withEntryRestored(rec.Adopt, op.Marks.Adopt, was.Name)
		}
	}
	return rec
}

// withEntryRestored returns a copy of now with group's entry restored from was.
func withEntryRestored[V any](now, was map[string]V, group string) map[string]V {
	out := map[string]V{}
	maps.Copy(out, now)
	delete(out, group)
	if v, there := was[group]; there {
		out[group] = v
	}
	return out
}

// Without returns a copy of rec without the group.
func Without(rec fleet.SpecRecord, group string) fleet.SpecRecord {
	rec.Spec.Groups = slices.DeleteFunc(slices.Clone(rec.Spec.Groups), func(g fleet.GroupSpec) bool { return g.Name == group })
	rec.Passwords = maps.Clone(rec.Passwords)
	rec.InitialMaster = maps.Clone(rec.InitialMaster)
	rec.Adopt = maps.Clone(rec.Adopt)
	maps.DeleteFunc(rec.Passwords, func(of, _ string) bool { return of == group || strings.HasPrefix(of, fleet.UserPassword(group, "")) })
	delete(rec.InitialMaster, group)
	delete(rec.Adopt, group)
	return rec
}

// NewlyWrong returns the first validation error in next that is not in now, or "". Existing errors
// are tolerated, since another release may have accepted them.
func NewlyWrong(now, next fleet.Spec) string {
	known := map[string]bool{}
	_, errs := now.Validate()
	for _, p := range errs {
		known[p.Message] = true
	}
	_, errs = next.Validate()
	for _, p := range errs {
		if !known[p.Message] {
			return p.String()
		}
	}
	return ""
}
