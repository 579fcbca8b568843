package operation

import (
	"fmt"

	"github.com/redfleet/redfleet/coordinator/copies"
	"github.com/redfleet/redfleet/internal/fleet"
)

// AfterCopiesGate returns the step of next once the copies gate lets op promote a replica. Until then, op waits for the
// comparison r. If the copies differ, an operation that has begun halts, and any other is refused.
func AfterCopiesGate(
	state fleet.State, op fleet.Operation, o Options, r copies.Request, next func(fleet.Operation) (Step, bool),
) (Step, bool) {
	gate, why := copies.Decide(r, o.Compared, state.Now, SkipCopies(op))
	switch {
	case gate == copies.Due:
		s, _ := WaitForComparison(op, why)
		s.Job = Compare(r).Job
		return s, true
	case gate == copies.Closed && Begun(op):
		return Halt(op, "the copies gate is closed: "+why)
	case gate == copies.Closed:
		s, due := Finish(state, op, true, "the copies gate is closed: "+why)
		s.Operations[0].Gate = fleet.GateCopies
		return s, due
	case gate != copies.Open:
		return WaitForComparison(op, why)
	case !op.Comparing():
		return next(op)
	}
	op.SetWaits("")
	if !Begun(op) {
		op.Since = state.Now // its time in the queue begins again
	}
	s, _ := next(op)
	if len(s.Operations) == 0 {
		s.Operations = []fleet.Operation{op}
	}
	s.Events = append(s.Events, Unproven(state, r.Group, op, why)...)
	return s, true
}

// WaitForComparison is Wait for an operation at the copies gate.
func WaitForComparison(op fleet.Operation, why string) (Step, bool) {
	s, due := Wait(op, why)
	if due {
		s.Operations[0].Gate = fleet.GateCopies
	}
	return s, due
}

// Unproven returns the event for a switchover that follows an incomplete comparison, or none if why is empty.
func Unproven(state fleet.State, group string, op fleet.Operation, why string) []fleet.Event {
	if why == "" {
		return nil
	}
	return []fleet.Event{Event(state, group, op, "a switchover continues although not all keys were compared", why)}
}

// SkipCopies tells an operator what to run to promote a replica although the copies gate is closed.
func SkipCopies(op fleet.Operation) string {
	const flag = " --skip-gate " + string(fleet.GateCopies)
	switch {
	case op.Code == fleet.CodeNodeCordoned, op.Drill != "":
		return "redfleet failover " + op.Groups[0] + " --from " + op.Node + flag
	case op.Code == fleet.CodeMaintain && op.Kind == fleet.OperationDrain:
		return "redfleet drain " + op.Node + flag
	case op.Code == fleet.CodeMaintain && len(op.Cluster.Shards) > 0:
		return fmt.Sprintf("redfleet failover %s --shard %d --to %s%s", op.Groups[0], op.Cluster.Shards[0], op.To, flag)
	case op.Code == fleet.CodeMaintain:
		return "redfleet failover " + op.Groups[0] + " --to " + op.To + flag
	case op.Kind == fleet.OperationFailover, op.Kind == fleet.OperationShardFailover, op.Kind == fleet.OperationDrain:
		return "the command again with" + flag
	}
	return "redfleet operations resume " + op.ID + flag
}

// Gated lets a switchover pass the copies gate before next starts it, if an operator has asked for it. The switchovers
// of other operations have passed the gate already, and one away from a stopping unit or a slow disk cannot wait.
func Gated(
	next func(fleet.State, fleet.Operation, Options) (Step, bool),
) func(fleet.State, fleet.Operation, Options) (Step, bool) {
	return func(state fleet.State, op fleet.Operation, o Options) (Step, bool) {
		byOperator := op.ByCode() == "" && op.ParentID() == "" && op.Drill == "" ||
			op.Code == fleet.CodeNodeCordoned || op.Code == fleet.CodeMaintain
		if Begun(op) || !byOperator || op.Release || len(op.Groups) == 0 {
			return next(state, op, o)
		}
		r := copies.BeforeSwitchover(state, op, op.Groups[0])
		return AfterCopiesGate(state, op, o, r, func(op fleet.Operation) (Step, bool) { return next(state, op, o) })
	}
}
