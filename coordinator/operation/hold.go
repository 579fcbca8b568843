package operation

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Pause returns r marked as paused. Agents still carry out goals already issued. A brief operation
// can be paused only before it starts.
func (k Kinds) Pause(r fleet.Operation, by string) (fleet.Operation, error) {
	switch {
	case r.Phase == fleet.OperationDone:
		return r, fmt.Errorf("%s has already finished: %s", r.ID, r.OutcomeText())
	case r.Into != "":
		return r, k.runsInCommand(r)
	case r.Paused != "":
		return r, fmt.Errorf("%s was already paused by %s", r.ID, r.Paused)
	case r.Halted:
		return r, fmt.Errorf("%s is already %s", r.ID, r.Waits)
	case k.isBrief(r) && Begun(r):
		return r, fmt.Errorf("%s (%s) has already started and will finish shortly", r.ID, k.Words(r))
	}
	r.Paused = by
	return r, nil
}

func (k Kinds) runsInCommand(r fleet.Operation) error {
	return fmt.Errorf("%s (%s) runs in a command started by %s; to cancel it, stop that command", r.ID, k.Words(r), r.By)
}

// Resume returns r with its pause or halt cleared.
func Resume(r fleet.Operation) (fleet.Operation, error) {
	switch {
	case r.Phase == fleet.OperationDone:
		return r, fmt.Errorf("%s has already finished: %s", r.ID, r.OutcomeText())
	case r.Paused == "" && !r.Halted:
		return r, fmt.Errorf("%s is not paused", r.ID)
	}
	r.Paused, r.Halted, r.Resumed = "", false, r.Halted
	r.SetWaits("")
	return r, nil
}

// Held returns the event for an operator's action on r, such as a pause.
func (k Kinds) Held(r fleet.Operation, done, by string, now time.Time) fleet.Event {
	return fleet.Event{At: now, Who: by, Group: strings.Join(r.Groups, ","), Node: r.Node, What: done + ": " + k.Words(r), Why: "requested by an operator: operation " + r.ID}
}

// Abort cancels an operation that has changed nothing, and returns it with the reverted spec. A
// started operation must finish or be superseded, so that no group is left half changed.
func (k Kinds) Abort(w fleet.State, r fleet.Operation, by string) (fleet.Operation, fleet.SpecRecord, error) {
	var spec fleet.SpecRecord
	if w.Spec != nil {
		spec = *w.Spec
	}
	kind, known := k.Of(r.Kind)
	switch {
	case r.Phase == fleet.OperationDone:
		return r, spec, fmt.Errorf("%s has already finished: %s", r.ID, r.OutcomeText())
	case r.Into != "":
		return r, spec, k.runsInCommand(r)
	case r.Halted && kind.KeepsSpec: // there is no spec to revert
		return r, spec, fmt.Errorf("%s (%s) has already started and is %s", r.ID, k.Words(r), r.Waits)
	case r.Halted:
		return r, spec, fmt.Errorf("%s (%s) has already started and is halted; roll back with redfleet spec revert, or continue with "+
			"redfleet operations resume %s", r.ID, k.Words(r), r.ID)
	case r.Paused != "" && (Begun(r) || hasChanged(w, r)):
		return r, spec, fmt.Errorf("%s (%s) has already started; to complete it, run redfleet operations resume %s", r.ID, k.Words(r), r.ID)
	case k.isBrief(r) && (Begun(r) || hasChanged(w, r)):
		return r, spec, fmt.Errorf("%s (%s) has already started and will finish shortly", r.ID, k.Words(r))
	case Begun(r) || hasChanged(w, r):
		return r, spec, fmt.Errorf("%s (%s) has already started and must run to completion; to pause it, run redfleet operations pause %s", r.ID, k.Words(r), r.ID)
	case !known || !kind.KeepsSpec && len(r.Before)+len(r.Added) == 0:
		return r, spec, fmt.Errorf("%s (%s) cannot be aborted: it did not record the previous spec; apply the spec that you want", r.ID, k.Words(r))
	}
	for _, other := range Open(w) {
		if other.ID > r.ID && other.Into == "" && (touches(other, r) || touches(other, fleet.Operation{Groups: r.Added})) { // other builds on r's spec
			return r, spec, fmt.Errorf("%s (%s) was requested later; abort that first", other.ID, k.Words(other))
		}
	}
	before := kind.reverted(w, spec, r)
	if wrong := NewlyWrong(spec.Spec, before.Spec); wrong != "" && len(before.Spec.Groups) > 0 { // a new fleet has no groups
		return r, spec, fmt.Errorf("%s (%s) cannot be aborted: the previous spec conflicts with later changes to the fleet (%s); apply "+
			"the spec that you want",
			r.ID, k.Words(r), wrong)
	}
	s, _ := Finish(w, r, true, by+" aborted it before anything was changed")
	return s.Requests[0], before, nil
}

// hasChanged reports whether r has modified a group. A multi-group operation does so before its phase
// advances.
func hasChanged(w fleet.State, r fleet.Operation) bool {
	return slices.ContainsFunc(r.Groups, func(name string) bool {
		rec := w.Groups[name]
		return rec.Members != nil && rec.Members.Request == r.ID || rec.Settings != nil && rec.Settings.Request == r.ID
	})
}

// Upon records the previous spec of r's groups in r, for Abort. If next drops a group that never
// served, it also records the groups added in its place.
func Upon(before, next fleet.SpecRecord, r fleet.Operation) fleet.Operation {
	r.Before = slices.DeleteFunc(slices.Clone(before.Spec.Groups), func(g fleet.GroupSpec) bool { return !slices.Contains(r.Groups, g.Name) })
	r.Marks = &fleet.SpecEntries{Passwords: only(before.Passwords, r.Groups), InitialMaster: only(before.InitialMaster, r.Groups), Adopt: only(before.Adopt, r.Groups)}
	stays := func(name string) bool { _, named := next.Spec.Group(name); return named }
	if r.Kind != fleet.OperationRemake || !slices.ContainsFunc(r.Groups, func(name string) bool { return !stays(name) }) {
		return r // any added groups are unrelated to r
	}
	for _, g := range next.Spec.Groups {
		if _, was := before.Spec.Group(g.Name); !was {
			r.Added = append(r.Added, g.Name)
		}
	}
	return r
}

func only[V any](m map[string]V, groups []string) map[string]V {
	m = maps.Clone(m)
	maps.DeleteFunc(m, func(name string, _ V) bool { return !slices.Contains(groups, name) })
	return m
}

// reverted returns rec with r's changes reverted. An added group is kept if it has been elected.
func (k Kind) reverted(w fleet.State, rec fleet.SpecRecord, r fleet.Operation) fleet.SpecRecord {
	for _, name := range r.Added {
		if _, elected := w.Groups[name]; !elected {
			rec = Without(rec, name)
		}
	}
	rec.Spec.Groups = slices.Clone(rec.Spec.Groups)
	for _, was := range r.Before {
		i := slices.IndexFunc(rec.Spec.Groups, func(g fleet.GroupSpec) bool { return g.Name == was.Name })
		switch {
		case k.Undo != nil && i >= 0:
			rec.Spec.Groups[i] = k.Undo(rec.Spec.Groups[i], was)
		case i >= 0:
			rec.Spec.Groups[i] = was
		case k.Undo == nil: // otherwise another operation removed the group
			rec.Spec.Groups = append(rec.Spec.Groups, was)
		}
		if k.Undo == nil && r.Marks != nil {
			rec.Passwords = withEntryRestored(rec.Passwords, r.Marks.Passwords, was.Name)
			rec.InitialMaster = withEntryRestored(rec.InitialMaster, r.Marks.InitialMaster, was.Name)
			rec.Adopt = withEntryRestored(rec.Adopt, r.Marks.Adopt, was.Name)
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
	rec.Passwords, rec.InitialMaster, rec.Adopt = maps.Clone(rec.Passwords), maps.Clone(rec.InitialMaster), maps.Clone(rec.Adopt)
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
