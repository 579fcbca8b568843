package failover

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/copies"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
)

// awayMasters returns when the wait ends for each group whose master is away, unless an operator chose it.
func awayMasters(state fleet.State) map[string]time.Time {
	if state.Spec == nil {
		return nil
	}
	due := map[string]time.Time{}
	for _, g := range state.Spec.Spec.Groups {
		if r := state.Groups[g.Name].Return; r.Away && r.Chosen != r.Master {
			due[g.Name] = r.Due(g.PreferredMaster)
		}
	}
	return due
}

// NextReturn returns the next time at which the wait of a master ends, or the zero time.
func NextReturn(state fleet.State) (next time.Time) {
	for _, due := range awayMasters(state) {
		if due.After(state.Now) && (next.IsZero() || due.Before(next)) {
			next = due
		}
	}
	return next
}

// switchoverForReturn starts a switchover that returns a master to its preferred place.
func switchoverForReturn(state fleet.State, o operation.Options) (operation.Step, bool) {
	var groups []string
	for group, due := range awayMasters(state) {
		if !state.Now.Before(due) {
			groups = append(groups, group)
		}
	}
	if len(groups) == 0 {
		return operation.Step{}, false
	}
	slices.Sort(groups)
	parts := state.Parts()
	for _, group := range groups {
		if step, due := startReturn(parts.Of(group), group, o); due {
			return step, true
		}
	}
	return operation.Step{}, false
}

// startReturn counts an attempt when it starts, so that the wait doubles unless the master then stays.
func startReturn(state fleet.State, group string, o operation.Options) (operation.Step, bool) {
	a, rec := assess.Group(state, group), state.Groups[group]
	p := a.Preference
	if p == nil || p.Target == "" || p.Returning || state.Now.Before(p.ReturnAt) {
		return operation.Step{}, false
	}
	comparison := comparisonFor(state, a)
	override := fmt.Sprintf("redfleet failover %s --to %s --skip-gate copies", group, p.Target)
	gate, why := copies.Decide(comparison, o.Compared, state.Now, override)
	rec.Return.Attempts, rec.Return.Since, rec.Return.Failure = rec.Return.Attempts+1, state.Now, ""
	switch gate {
	case copies.Due:
		return operation.Compare(comparison), true
	case copies.Running:
		return operation.Step{}, false
	case copies.Failed, copies.Closed:
		return withFailedReturn(operation.Step{}, state, rec, p.Target, why), true
	}
	op := New(o.ID(), "the coordinator, because of preferred_master", state.Now, group)
	op.Code, op.Node, op.To, op.Within = fleet.CodeMasterReturn, a.Master.Node, p.Target, ShortRecoveryTimeout
	event := operation.Event(state, group, op, "returning the master to "+op.To, "the spec sets preferred_master")
	return operation.Step{Operations: []fleet.Operation{op}, Groups: []fleet.Group{rec}, Events: []fleet.Event{event}}, true
}

// comparisonFor returns the comparison that must precede a return. It covers all replicas, since any may be promoted.
func comparisonFor(state fleet.State, a fleet.Assessment) copies.Request {
	shard := copies.Shard{Master: fleet.Member{Node: a.Master.Node, Addr: a.Master.Addr}}
	for _, i := range switchover.Instances(state, a.Name, fleet.KindRedis) {
		if i.Node != a.Master.Node {
			shard.Replicas = append(shard.Replicas, fleet.Member{Node: i.Node, Addr: i.Goal.Addr})
		}
	}
	attempt := fmt.Sprint("return ", state.Groups[a.Name].Return.Since.UnixNano())
	return copies.NewRequest(state, a.Name, attempt, []copies.Shard{shard})
}

// whyReturnYields returns why a return that is still steering should end, or "". Everything else is more urgent.
func whyReturnYields(state fleet.State, a fleet.Assessment, op fleet.Operation) string {
	_, stopping := stoppingMaster(state, op.Node, a.Name)
	switch {
	case a.Preference == nil || !slices.Contains(a.Preference.Nodes, op.To):
		return op.To + " is no longer preferred"
	case len(fleet.OpenOperations(state, a.Name)) > 1:
		return "another operation was requested"
	case len(a.Drained) > 0:
		return a.Drained[0] + " is drained"
	case stopping:
		return "the master is stopping"
	}
	return assess.WhyNotSuccessor(state, a, op.To)
}

// withFailedReturn adds to a step the record and the event of a failed attempt, from which the next wait counts.
func withFailedReturn(step operation.Step, state fleet.State, rec fleet.Group, to, why string) operation.Step {
	rec.Return.Since, rec.Return.Failure = state.Now, strings.Join(strings.Fields(why), " ")
	step.Groups = []fleet.Group{rec}
	what := "the master did not return to " + to
	step.Events = []fleet.Event{{At: state.Now, Group: rec.Name, Node: to, What: what, Why: why}}
	return step
}
