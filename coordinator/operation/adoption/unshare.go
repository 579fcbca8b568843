package adoption

import (
	"fmt"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// The phases in which an adopted group leaves sentinels shared with other masters.
const (
	// Joining starts the group's own sentinels, one at a time.
	Joining fleet.OperationPhase = "joining"
	// Sharing runs both sets until an operator confirms that clients have moved.
	Sharing fleet.OperationPhase = "sharing"
	// Parting removes the group from the shared sentinels, one at a time.
	Parting fleet.OperationPhase = "parting"
)

// Unshare returns the operation that moves an adopted group to its own sentinels. It starts
// automatically from the group's record, and so also after lost records are recovered. It stays
// open while sentinels are shared, to block membership or password changes that they would miss.
//
// Voters change one at a time, and only when all agree on the list. Old and new majorities then
// overlap, so an epoch has at most one winner.
func Unshare() operation.Kind {
	return operation.Kind{
		Name: fleet.OperationUnshare, Phases: []fleet.OperationPhase{Joining, Sharing, Parting}, Next: unshare, Own: begin, KeepsSpec: true,
		Describe: func(op fleet.Operation) string { return "migration of group " + group(op) + " to dedicated sentinels" },
	}
}

// Unsharing returns a group's unfinished Unshare operation.
func Unsharing(state fleet.State, name string) (fleet.Operation, bool) {
	for _, op := range operation.Open(state) {
		if op.Kind == fleet.OperationUnshare && group(op) == name {
			return op, true
		}
	}
	return fleet.Operation{}, false
}

func begin(state fleet.State, o operation.Options) (operation.Step, bool) {
	for _, name := range slices.Sorted(maps.Keys(state.Groups)) {
		shared := state.Groups[name].Adopted.Sharing()
		if len(shared.Watching()) == 0 {
			continue
		}
		if _, open := Unsharing(state, name); open {
			continue
		}
		op := operation.New(o.ID(), "coordinator", state.Now, fleet.OperationUnshare, []string{name})
		if len(shared.Left) > 0 { // the operator has already confirmed
			return operation.Advance(state, op, Parting, "")
		}
		return operation.Advance(state, op, Joining, "")
	}
	return operation.Step{}, false
}

func unshare(state fleet.State, op fleet.Operation, _ operation.Options) (operation.Step, bool) {
	rec := state.Groups[group(op)]
	if rec.Adopted.Sharing() == nil {
		return operation.Finish(state, op, true, "the group no longer exists or has no shared sentinels")
	}
	v, waits := voteOf(state, rec)
	if op.Phase == Sharing && op.Agreed == "" && waits == "" {
		return operation.Wait(op, fmt.Sprintf("point clients at the sentinels on port %d, then run redfleet adopt %s --leave-shared", v.goal.Sentinels[0].Addr.Port, rec.Name))
	}
	if waits == "" {
		waits = v.whyUnsettled()
	}
	if waits != "" {
		return operation.Wait(op, waits)
	}
	shared := *rec.Adopted.Shared
	switch {
	case shared.Joining():
		nodes := v.orderedSharedNodes(shared.Joined)
		node := nodes[len(nodes)-1]
		shared.Joined = append(slices.Clone(shared.Joined), node)
		return change(state, op, rec, &shared, "adding a dedicated sentinel on "+node+" alongside the shared ones")
	case op.Phase == Joining:
		return operation.Advance(state, op, Sharing, "")
	case op.Phase != Parting:
		return operation.Advance(state, op, Parting, "")
	case len(shared.Watching()) > 0:
		node := v.orderedSharedNodes(shared.Left)[0]
		shared.Left = append(slices.Clone(shared.Left), node)
		return change(state, op, rec, &shared, "detaching the shared sentinel on "+node)
	}
	return end(state, op, rec, v)
}

// end completes the operation. If a shared sentinel is unreachable, the list is kept so that its
// agent can clean up later.
func end(state fleet.State, op fleet.Operation, rec fleet.Group, v vote) (operation.Step, bool) {
	outcome := "only dedicated sentinels now monitor " + rec.Name
	for _, m := range rec.Adopted.Shared.Sentinels {
		if v.sharedView(m.Node) == nil {
			return operation.Finish(state, op, false, outcome+"; the shared sentinel on "+m.Node+" is not responding and will be detached when it returns")
		}
	}
	s, _ := operation.Finish(state, op, false, outcome)
	return change(state, s.Operations[0], rec, nil, "now monitored only by dedicated sentinels")
}

func change(state fleet.State, op fleet.Operation, rec fleet.Group, shared *fleet.Shared, what string) (operation.Step, bool) {
	marks := *rec.Adopted
	marks.Shared, rec.Adopted, op.Waits = shared, &marks, ""
	event := operation.Event(state, rec.Name, op, "group "+rec.Name+": "+what, "the group is migrating from sentinels shared with other masters")
	return operation.Step{Operations: []fleet.Operation{op}, Groups: []fleet.Group{rec}, Events: []fleet.Event{event}}, true
}
