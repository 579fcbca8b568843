package failover

import (
	"slices"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// nextWithRecord is next, but also stores in the group's record what a finished switchover means for preferred_master:
// an operator's choice of another node, or a failed return.
func nextWithRecord(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	step, due := next(state, op, o)
	if op.To == "" || len(step.Operations) == 0 || step.Operations[0].Phase != fleet.OperationDone {
		return step, due
	}
	op = step.Operations[0]
	g, _ := state.Spec.Spec.Group(group(op))
	rec, recorded := state.Groups[g.Name]
	arrived := !op.Refused || ResultOf(op).Switched.MasterAfter == op.To
	switch byOperator := op.ByCode() == "" && op.ParentID() == "" && op.Drill == ""; {
	case !recorded || !g.PreferredMaster.IsSet():
	case op.Code == fleet.CodeMasterReturn && !arrived:
		step = withFailedReturn(step, state, rec, op.To, op.Outcome)
	case byOperator && arrived && !slices.Contains(state.PreferredNodes(g), op.To):
		rec.Return.Chosen, rec.Return.ChosenBy = op.To, op.By
		step.Groups = []fleet.Group{rec}
	}
	return step, due
}

// release ends an operator's choice of the master.
func release(state fleet.State, op fleet.Operation) (operation.Step, bool) {
	rec := state.Groups[group(op)]
	chosen := rec.Return.Chosen
	if chosen == "" {
		return operation.Finish(state, op, false, "no operator has chosen the master; nothing was changed")
	}
	what := "released the master on " + chosen
	step, due := operation.Finish(state, op, false, what)
	rec.Return.Chosen, rec.Return.ChosenBy = "", ""
	step.Groups = []fleet.Group{rec}
	step.Events = []fleet.Event{operation.Event(state, rec.Name, op, what, "redfleet failover --release, by "+op.By)}
	return step, due
}
