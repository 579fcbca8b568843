package operation

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Advance moves r to the next phase, or calls Wait if waits is not empty.
func Advance(w fleet.State, r fleet.Operation, next fleet.OperationPhase, waits string) (Step, bool) {
	if waits != "" {
		return Wait(r, waits)
	}
	r.Phase, r.Since = next, w.Now
	r.SetWaits("")
	return Step{Requests: []fleet.Operation{r}}, true
}

// Wait records why r is waiting. It returns false if the reason is unchanged.
func Wait(r fleet.Operation, why string) (Step, bool) {
	if r.Waits == why {
		return Step{}, false
	}
	r.SetWaits(why)
	return Step{Requests: []fleet.Operation{r}}, true
}

// Halt stops r until an operator resumes it. A halted operation blocks no others.
func Halt(r fleet.Operation, why string) (Step, bool) {
	r.Halted = true
	r.SetWaits("halted: " + why)
	return Step{Requests: []fleet.Operation{r}}, true
}

// Finish completes r. refused marks it as not carried out.
func Finish(w fleet.State, r fleet.Operation, refused bool, outcome string) (Step, bool) {
	r.Phase, r.Since, r.Outcome, r.Refused, r.Halted = fleet.OperationDone, w.Now, outcome, refused, false
	r.SetWaits("")
	r.Certify.Authority.Key, r.Certify.Client = "", fleet.Authority{} // the record outlives the need for these keys
	return Step{Requests: []fleet.Operation{r}}, true
}

// Event returns an event about r.
func Event(w fleet.State, group string, r fleet.Operation, what, why string) fleet.Event {
	return fleet.Event{At: w.Now, Group: group, Node: r.Node, What: what, Why: why, SharedWhy: len(r.Groups) > 1}
}

// Completed returns the event for the end of r in a group. change is a noun, such as "settings change".
func Completed(w fleet.State, group string, r fleet.Operation, change, outcome string) fleet.Event {
	return Event(w, group, r, change+" of group "+group+" completed (operation "+r.ID+")", outcome)
}

// Words describes r, or returns the name of its kind if that is unknown.
func (k Kinds) Words(r fleet.Operation) string {
	if kind, known := k.Of(r.Kind); known {
		return kind.Words(r)
	}
	return string(r.Kind)
}

// InWords describes r and its progress.
func (k Kinds) InWords(r fleet.Operation) string {
	text := k.Words(r) + ": " + r.Phase.DisplayName()
	if r.Outcome != "" {
		return text + "; " + r.OutcomeText()
	}
	if r.Waits != "" {
		text += "; " + r.Waits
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
func WaitUnlessFailing(w fleet.State, r fleet.Operation, why string, needed func(node string, f fleet.Failure) bool) (Step, bool) {
	for _, node := range slices.Sorted(maps.Keys(w.Reports)) {
		report := w.Reports[node]
		for _, i := range report.Report.Instances {
			if report.Alive && Begun(r) && i.Failure != (fleet.Failure{}) && slices.Contains(r.Groups, i.Group) && needed(node, i.Failure) {
				return Halt(r, fmt.Sprintf("the action %s keeps failing for %s on %s: %s. Fix that, then run redfleet operations resume %s",
					i.Failure.Action, i.ID, node, i.Failure.Error, r.ID))
			}
		}
	}
	return Wait(r, why)
}
