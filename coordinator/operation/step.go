package operation

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Advance moves op to the next phase, or calls Wait if waits is not empty.
func Advance(state fleet.State, op fleet.Operation, next fleet.OperationPhase, waits string) (Step, bool) {
	if waits != "" {
		return Wait(op, waits)
	}
	op.Phase, op.Since = next, state.Now
	op.SetWaits("")
	return Step{Operations: []fleet.Operation{op}}, true
}

// Wait records why op is waiting. It returns false if the reason is unchanged.
func Wait(op fleet.Operation, why string) (Step, bool) {
	if op.Waits == why && !op.Queued {
		return Step{}, false
	}
	op.SetWaits(why)
	return Step{Operations: []fleet.Operation{op}}, true
}

// Queue is Wait for an operation that has started, and cannot continue until another one or a drain has ended.
func Queue(op fleet.Operation, why string) (Step, bool) {
	if op.Waits == why && op.Queued {
		return Step{}, false
	}
	op.SetWaits(why)
	op.Queued = true
	return Step{Operations: []fleet.Operation{op}}, true
}

// Halt stops op until an operator resumes it. A halted operation blocks no others.
func Halt(op fleet.Operation, why string) (Step, bool) {
	op.Halted = true
	op.SetWaits("halted: " + why)
	return Step{Operations: []fleet.Operation{op}}, true
}

// Finish completes op. refused marks it as not carried out.
func Finish(state fleet.State, op fleet.Operation, refused bool, outcome string) (Step, bool) {
	op.Phase = fleet.OperationDone
	op.Since = state.Now
	op.Outcome = outcome
	op.Refused = refused
	op.Halted = false
	op.SetWaits("")
	op.Certify.Authority.Key, op.Certify.Client = "", fleet.Authority{} // the record outlives the need for these keys
	if op.Kind == fleet.OperationAdopt {
		op.Rotation.Sealed = ""
	}
	return Step{Operations: []fleet.Operation{op}}, true
}

// Event returns an event about op.
func Event(state fleet.State, group string, op fleet.Operation, what, why string) fleet.Event {
	return fleet.Event{At: state.Now, Group: group, Node: op.Node, What: what, Why: why, SharedWhy: len(op.Groups) > 1}
}

// Completed returns the event for the end of op in a group. change is a noun, such as "settings change".
func Completed(state fleet.State, group string, op fleet.Operation, change, outcome string) fleet.Event {
	return Event(state, group, op, change+" of group "+group+" completed (operation "+op.ID+")", outcome)
}

// Describe describes op, or returns the name of its kind if that is unknown.
func (k Kinds) Describe(op fleet.Operation) string {
	if kind, known := k.Of(op.Kind); known {
		return kind.Describe(op)
	}
	return string(op.Kind)
}

// DescribeProgress describes op and its progress.
func (k Kinds) DescribeProgress(op fleet.Operation) string {
	text := k.Describe(op) + ": " + op.Phase.DisplayName()
	if op.Outcome != "" {
		return text + "; " + op.OutcomeText()
	}
	if op.Waits != "" {
		text += "; " + op.Waits
	}
	return text
}

// fullBytes leaves room in a transaction for the records of one more group.
const fullBytes = 96 << 10

// Full reports whether a step should take no further group, so that it fits one transaction (hazard K3).
func (s Step) Full() bool {
	groups, _ := json.Marshal(s.Groups) // the write reports an error
	secrets, _ := json.Marshal(s.Secrets)
	return len(s.Groups) >= AtOnce || len(groups)+len(secrets) >= fullBytes
}

// WaitUnlessFailing is Wait for an operation that depends on the agents. It halts if an agent reports that an action on
// an instance of the operation's groups keeps failing, and needed says that the operation depends on that action.
func WaitUnlessFailing(state fleet.State, op fleet.Operation, why string, needed func(node string, f fleet.Failure) bool) (Step, bool) {
	for _, node := range slices.Sorted(maps.Keys(state.Reports)) {
		report := state.Reports[node]
		for _, i := range report.Report.Instances {
			if report.Alive && Begun(op) && i.Failure != (fleet.Failure{}) && slices.Contains(op.Groups, i.Group) && needed(node, i.Failure) {
				return Halt(op, fmt.Sprintf("the action %s keeps failing for %s on %s: %s. Fix that, then run redfleet operations resume %s",
					i.Failure.Action, i.ID, node, i.Failure.Error, op.ID))
			}
		}
	}
	return Wait(op, why)
}
