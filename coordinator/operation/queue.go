package operation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Next returns the next step of any operation, or false if none is due. A waiting operation blocks
// only those that share a group with it.
func (k Kinds) Next(w fleet.State, o Options) (Step, bool) {
	if w.Spec == nil {
		return Step{}, false
	}
	open := Open(w)
	for _, r := range k.sortByPrecedence(open) {
		if s, due := k.next(w, r, open, o); due {
			return s, true
		}
	}
	for _, kind := range k {
		if kind.Own == nil {
			continue
		}
		s, due := kind.Own(w, o)
		atWork := func(r fleet.Operation) bool {
			return r.Kind == kind.Name && Begun(r) && slices.ContainsFunc(s.Requests, func(own fleet.Operation) bool { return touches(r, own) })
		}
		if due && !slices.ContainsFunc(open, atWork) {
			return s, true
		}
	}
	return Step{}, false
}

func (k Kinds) next(w fleet.State, r fleet.Operation, open []fleet.Operation, o Options) (Step, bool) {
	kind, known := k.Of(r.Kind)
	switch {
	case !known:
		return Finish(w, r, true, fmt.Sprintf("this coordinator does not support operations of kind %q", r.Kind))
	case Begun(r) && !slices.Contains(kind.Phases, r.Phase):
		return Finish(w, r, true, fmt.Sprintf("this coordinator does not support phase %q", r.Phase))
	case r.Halted:
		return Step{}, false
	case r.Paused != "":
		return Wait(r, "paused by "+r.Paused)
	case kind.Patience > 0 && !Begun(r) && o.Known != nil && o.Known(r.ID) > kind.Patience:
		return Finish(w, r, true, fmt.Sprintf("timed out after %s in the queue; nothing was changed", kind.Patience))
	}
	if why := w.NeedsMaster(r); why != "" && !Begun(r) {
		return Finish(w, r, true, why)
	}
	if before := k.blockerOf(w, r, open); before != nil {
		return k.waitFor(r, *before)
	}
	if kind.Gate != nil && !Begun(r) {
		if closed := kind.Gate(w, r); closed != "" {
			return Wait(r, closed)
		}
	}
	if r.Resumed {
		r.Resumed = false
		return Advance(w, r, r.Phase, "")
	}
	o.Late = kind.Limit > 0 && Begun(r) && w.Now.Sub(r.Since) >= kind.Limit+r.Within.Std()
	return kind.Next(w, r, o)
}

// Open returns the unfinished operations, oldest first.
func Open(w fleet.State) []fleet.Operation {
	var out []fleet.Operation
	for _, r := range w.Requests {
		if r.Phase != fleet.OperationDone {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, func(a, b fleet.Operation) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// Begun reports whether r has started and not finished.
func Begun(r fleet.Operation) bool {
	return r.Phase != fleet.OperationPending && r.Phase != fleet.OperationDone
}

// sortByPrecedence sorts brief operations first, and then unstarted ones, which may supersede others.
func (k Kinds) sortByPrecedence(open []fleet.Operation) []fleet.Operation {
	place := func(r fleet.Operation) (n int) {
		if !k.isBrief(r) {
			n += 2
		}
		if Begun(r) {
			n++
		}
		return n
	}
	out := slices.Clone(open)
	slices.SortStableFunc(out, func(a, b fleet.Operation) int { return cmp.Compare(place(a), place(b)) })
	return out
}

func (k Kinds) isBrief(r fleet.Operation) bool {
	kind, _ := k.Of(r.Kind)
	return kind.Brief
}

// blockerOf returns the operation that r must wait for, or nil. Conflicting operations never act
// concurrently.
func (k Kinds) blockerOf(w fleet.State, r fleet.Operation, open []fleet.Operation) *fleet.Operation {
	kind, _ := k.Of(r.Kind)
	mends := kind.Mends && !Begun(r) && slices.ContainsFunc(open, func(other fleet.Operation) bool { return other.Kind == r.Kind && Begun(other) && touches(other, r) })
	for _, other := range open {
		passed := other.Halted || k.overtakesPaused(r, other) || mends && Begun(other) && other.Kind != r.Kind && !k.isBrief(other)
		if other.ID != r.ID && !passed && touches(other, r) && k.goesFirst(w, other, r) {
			return &other
		}
	}
	return nil
}

// interrupts reports whether an operation would break a restore or an import. Those survive failovers and restarts.
func interrupts(r, dataCopy fleet.Operation) bool {
	harmful := []fleet.OperationKind{fleet.OperationScale, fleet.OperationReshard, fleet.OperationRemove, fleet.OperationRotate, fleet.OperationTLS}
	return slices.Contains(harmful, r.Kind) && slices.Contains(r.Groups, dataCopy.Into)
}

func touches(a, b fleet.Operation) bool {
	if interrupts(a, b) || interrupts(b, a) {
		return true
	}
	if a.Rotates() || b.Rotates() { // a rotation can wait for days, or for a node that must be replaced
		return false
	}
	if (a.Kind == fleet.OperationTLS) != (b.Kind == fleet.OperationTLS) { // a TLS change waits for clients and nodes, and yields on its own
		return false
	}
	if a.Kind.SwitchesSite() != b.Kind.SwitchesSite() { // a site promotion must not be blocked, and can wait long itself
		return false
	}
	return slices.ContainsFunc(a.Groups, func(group string) bool { return slices.Contains(b.Groups, group) })
}

// goesFirst reports whether a takes precedence over the conflicting operation b. With
// Kind.Inherits, the newer operation takes over from a started one unless that is paused.
func (k Kinds) goesFirst(w fleet.State, a, b fleet.Operation) bool {
	kind, _ := k.Of(a.Kind)
	heirs := kind.Inherits && a.Kind == b.Kind
	switch {
	case a.Into != b.Into: // a command cannot be made to wait
		return a.Into != ""
	case k.isBrief(a) != k.isBrief(b):
		return k.isBrief(a)
	case k.yields(w, a, b) != k.yields(w, b, a):
		return k.yields(w, b, a)
	case Begun(a) != Begun(b):
		return Begun(a) && (!heirs || a.Paused != "")
	case heirs && Begun(a):
		return a.ID > b.ID
	}
	return a.ID < b.ID
}

func (k Kinds) yields(w fleet.State, r, other fleet.Operation) bool {
	kind, _ := k.Of(r.Kind)
	return kind.Yields != nil && r.Kind != other.Kind && kind.Yields(w, r, other)
}

// overtakesPaused reports whether r may overtake an operation that was paused before it began. A switchover may: it
// depends on nothing that the other one wrote into the spec.
func (k Kinds) overtakesPaused(r, other fleet.Operation) bool {
	kind, _ := k.Of(r.Kind)
	return kind.Brief && kind.KeepsSpec && other.Paused != "" && !Begun(other)
}

// waitFor records that r waits for its turn. The time that it spends behind a long operation does not count
// towards its own deadlines.
func (k Kinds) waitFor(r, before fleet.Operation) (Step, bool) {
	why := fmt.Sprintf("waiting for %s (%s)", before.ID, k.Words(before))
	if before.Paused != "" {
		why += ", which is paused: redfleet operations resume " + before.ID
	}
	r.Resumed = r.Resumed || Begun(r) && !k.isBrief(before)
	return Wait(r, why)
}
