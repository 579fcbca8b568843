package operation

import (
	"cmp"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Summaries returns one event for each operation that a step completes, if an operator has requested it. The parts of
// larger work and automatic operations get none.
func (k Kinds) Summaries(state fleet.State, s Step) (events []fleet.Event) {
	for _, op := range s.Operations {
		completed := op.Phase == fleet.OperationDone && state.Operations[op.ID].Phase != fleet.OperationDone
		if completed && op.ByCode() == "" && op.ParentID() == "" && op.Part == "" {
			events = append(events, k.Summary(op))
		}
	}
	return events
}

// Summary returns the event with the result of a completed operation.
func (k Kinds) Summary(op fleet.Operation) fleet.Event {
	result := "completed: "
	if op.Refused {
		result = "not completed: "
	}
	why := strings.TrimPrefix(op.OutcomeText()+" (operation "+op.ID+", by "+op.By+")", " ")
	return fleet.Event{At: op.Since, Group: cmp.Or(strings.Join(op.Groups, ","), op.Into), Node: op.Node,
		Kind: fleet.EventSummary, Severity: fleet.SeverityNotice, What: result + k.Describe(op), Why: why}
}
