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
func (k Kinds) Next(state fleet.State, o Options) (Step, bool) {
	if state.Spec == nil {
		return Step{}, false
	}
	open := Open(state)
	for _, op := range k.sortByPrecedence(open) {
		if s, due := k.next(state, op, open, o); due {
			return s, true
		}
	}
	for _, kind := range k {
		if kind.Own == nil {
			continue
		}
		s, due := kind.Own(state, o)
		atWork := func(op fleet.Operation) bool {
			return op.Kind == kind.Name && Begun(op) && slices.ContainsFunc(s.Operations, func(own fleet.Operation) bool { return touches(op, own) })
		}
		if due && !slices.ContainsFunc(open, atWork) {
			return s, true
		}
	}
	return Step{}, false
}

func (k Kinds) next(state fleet.State, op fleet.Operation, open []fleet.Operation, o Options) (Step, bool) {
	kind, known := k.Of(op.Kind)
	switch {
	case !known:
		return Finish(state, op, true, fmt.Sprintf("this coordinator does not support operations of kind %q", op.Kind))
	case Begun(op) && !slices.Contains(kind.Phases, op.Phase):
		return Finish(state, op, true, fmt.Sprintf("this coordinator does not support phase %q", op.Phase))
	case op.Halted:
		return Step{}, false
	case StateOf(op) == Paused:
		return Wait(op, "paused by "+op.Paused)
	case kind.queuedTooLong(state, op, o):
		return Finish(state, op, true, fmt.Sprintf("timed out after %s in the queue; nothing was changed", kind.Patience))
	}
	if why := state.NeedsMaster(op); why != "" && !Begun(op) {
		return Finish(state, op, true, why)
	}
	if before := k.blockerOf(state, op, open); before != nil {
		return k.waitFor(op, *before)
	}
	if kind.Gate != nil && !Begun(op) {
		if closed := kind.Gate(state, op); closed != "" {
			return Wait(op, closed)
		}
	}
	if op.Resumed {
		op.Resumed = false
		return Advance(state, op, op.Phase, "")
	}
	o.Late = kind.Limit > 0 && Begun(op) && state.Now.Sub(op.Since) >= kind.Limit+op.Within.Std()
	return kind.Next(state, op, o)
}

// queuedTooLong reports whether op has exhausted the kind's Patience. The time at the copies gate does not count.
func (k Kind) queuedTooLong(state fleet.State, op fleet.Operation, o Options) bool {
	if k.Patience == 0 || Begun(op) || op.Comparing() || o.Known == nil {
		return false
	}
	justPassedGate := op.Since.After(op.At) && state.Now.Sub(op.Since) <= k.Patience
	return o.Known(op.ID) > k.Patience && !justPassedGate
}

// Open returns the unfinished operations, oldest first.
func Open(state fleet.State) []fleet.Operation {
	var out []fleet.Operation
	for _, op := range state.Operations {
		if op.Phase != fleet.OperationDone {
			out = append(out, op)
		}
	}
	slices.SortFunc(out, func(a, b fleet.Operation) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// Begun reports whether op has started and not finished.
func Begun(op fleet.Operation) bool {
	return op.Phase != fleet.OperationPending && op.Phase != fleet.OperationDone
}

// sortByPrecedence sorts brief operations first, and then unstarted ones, which may supersede others.
func (k Kinds) sortByPrecedence(open []fleet.Operation) []fleet.Operation {
	place := func(op fleet.Operation) (n int) {
		if !k.isBrief(op) {
			n += 2
		}
		if Begun(op) {
			n++
		}
		return n
	}
	out := slices.Clone(open)
	slices.SortStableFunc(out, func(a, b fleet.Operation) int { return cmp.Compare(place(a), place(b)) })
	return out
}

func (k Kinds) isBrief(op fleet.Operation) bool {
	kind, _ := k.Of(op.Kind)
	return kind.Brief
}

// blockerOf returns the operation that op must wait for, or nil. Conflicting operations never act
// concurrently.
func (k Kinds) blockerOf(state fleet.State, op fleet.Operation, open []fleet.Operation) *fleet.Operation {
	kind, _ := k.Of(op.Kind)
	followsRepair := kind.Repairs && !Begun(op) && slices.ContainsFunc(open, func(other fleet.Operation) bool {
		return other.Kind == op.Kind && Begun(other) && touches(other, op)
	})
	for _, other := range open {
		yieldsToBrief := other.Comparing() && k.isBrief(op)
		awaitsRepair := followsRepair && Begun(other) && other.Kind != op.Kind && !k.isBrief(other)
		passed := other.Halted || k.overtakesPaused(op, other) || yieldsToBrief || awaitsRepair
		if other.ID != op.ID && !passed && touches(other, op) && k.goesFirst(state, other, op) {
			return &other
		}
	}
	return nil
}

// interrupts reports whether an operation would break a restore or an import. Those survive failovers and restarts.
func interrupts(op, dataCopy fleet.Operation) bool {
	harmful := []fleet.OperationKind{fleet.OperationScale, fleet.OperationReshard, fleet.OperationRemove, fleet.OperationRotate, fleet.OperationTLS}
	return slices.Contains(harmful, op.Kind) && slices.Contains(op.Groups, dataCopy.Into)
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
func (k Kinds) goesFirst(state fleet.State, a, b fleet.Operation) bool {
	kind, _ := k.Of(a.Kind)
	newerTakesOver := kind.Inherits && a.Kind == b.Kind
	switch {
	case a.Into != b.Into: // a command cannot be made to wait
		return a.Into != ""
	case k.isBrief(a) != k.isBrief(b):
		return k.isBrief(a)
	case k.yields(state, a, b) != k.yields(state, b, a):
		return k.yields(state, b, a)
	case Begun(a) != Begun(b):
		return Begun(a) && (!newerTakesOver || a.Paused != "")
	case newerTakesOver && Begun(a):
		return a.ID > b.ID
	}
	return a.ID < b.ID
}

func (k Kinds) yields(state fleet.State, op, other fleet.Operation) bool {
	kind, _ := k.Of(op.Kind)
	return kind.Yields != nil && op.Kind != other.Kind && kind.Yields(state, op, other)
}

// overtakesPaused reports whether op may overtake an operation that was paused before it began. A switchover may: it
// depends on nothing that the other one wrote into the spec.
func (k Kinds) overtakesPaused(op, other fleet.Operation) bool {
	kind, _ := k.Of(op.Kind)
	return kind.Brief && kind.KeepsSpec && other.Paused != "" && !Begun(other)
}

// waitFor records that op waits for its turn. The time that it spends behind a long operation does not count
// towards its own deadlines.
func (k Kinds) waitFor(op, before fleet.Operation) (Step, bool) {
	why := fmt.Sprintf("waiting for %s (%s)", before.ID, k.Describe(before))
	if StateOf(before) == Paused {
		why += ", which is paused: redfleet operations resume " + before.ID
	}
	if !Begun(op) || k.isBrief(before) {
		return Wait(op, why)
	}
	op.Resumed = true
	return Queue(op, why)
}
