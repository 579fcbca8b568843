// Package drain implements the drain and undrain operations. Package plan derives the drained mark
// in a node's goal from them.
//
// They list no groups and so never queue behind other operations, which could be waiting for the
// undrain. A drain checks for conflicting operations itself.
package drain

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/copies"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// maxConcurrentSwitchovers limits a drain's concurrent switchovers, each of which pauses writes.
	maxConcurrentSwitchovers = 5
	// switchoverDelay is the delay between a group's switchovers, which lets reports catch up.
	switchoverDelay = 5 * time.Second
)

// Kinds returns the drain and undrain operations.
func Kinds() operation.Kinds {
	begun := []fleet.OperationPhase{fleet.OperationRunning}
	return operation.Kinds{
		{Name: fleet.OperationDrain, Phases: begun, Next: drain, KeepsSpec: true, Describe: func(op fleet.Operation) string { return "drain of " + op.Node }},
		{Name: fleet.OperationUndrain, Phases: begun, Next: undrain, KeepsSpec: true, Describe: func(op fleet.Operation) string { return "undrain of " + op.Node }},
	}
}

// Result describes a failed drain or undrain to the CLI.
type Result struct {
	// Late is set on timeout, and Lossy if a switchover may have lost writes.
	Late  bool `json:"late,omitempty"`
	Lossy bool `json:"lossy,omitempty"`
}

func drain(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	groups := groupsOn(state, op.Node, op.Skip)
	if op.Phase == fleet.OperationPending {
		if refused := Refusals(state, op.Node, op.Skip); len(refused) > 0 {
			return operation.Finish(state, op, true, listGroups(refused)+"; nothing was changed")
		}
		return begin(state, op, groups, fleet.OperationUndrain, op.Node+" is drained")
	}
	moves := failover.AskedBy(state, op)
	if i := slices.IndexFunc(moves, failover.Lossy); i >= 0 {
		return fail(state, op, Result{Lossy: true}, fmt.Sprintf("a switchover of %s may have lost writes (%s); %s", moves[i].Groups[0], moves[i].Outcome, stays(op)))
	}
	var waits []string
	var due *group
	var unproven string
	comparing := 0
	for i, g := range groups {
		why, move := g.whyPending(moves)
		if move && due == nil && comparing < maxConcurrentSwitchovers {
			r := copies.BeforeSwitchover(g.state, op, g.name)
			switch gate, text := copies.Decide(r, o.Compared, state.Now, operation.SkipCopies(op)); gate {
			case copies.Open:
				due, unproven = &groups[i], text
			case copies.Due:
				return operation.Compare(r), true
			case copies.Closed:
				return fail(state, op, Result{}, fmt.Sprintf("%s is not safe to shut down: %s: the copies gate is closed: %s; %s",
					op.Node, g.name, text, stays(op)))
			default:
				why, comparing = text, comparing+1
			}
		}
		if why != "" {
			waits = append(waits, g.name+": "+assess.WithProgress(g.state, g.name, why))
		}
	}
	switch {
	case len(waits) == 0:
		return operation.Finish(state, op, false, outcome(op, groups, moves))
	case comparing > 0 && op.Extend && state.Now.Sub(op.Since) >= op.Within.Std()/4:
		op.Since = state.Now // a comparison counts as progress
		return operation.Step{Operations: []fleet.Operation{op}}, true
	case overdue(state, op, groups):
		return fail(state, op, Result{Late: true}, fmt.Sprintf("after %s, %s is still not safe to shut down: %s; %s", op.Within, op.Node, listGroups(waits), stays(op)))
	case due != nil && len(slices.DeleteFunc(moves, done)) < maxConcurrentSwitchovers:
		ask := failover.For(state, op, o.ID(), due.name, op.Node, failover.ChecksIgnoredWhenStopping()...)
		ask.Within = failover.ShortRecoveryTimeout
		events := operation.Unproven(state, due.name, op, unproven)
		// The step includes op, so that a concurrent pause fails the write.
		return operation.Step{Operations: []fleet.Operation{op, ask}, Events: events}, true
	case comparing > 0:
		return operation.WaitForComparison(op, listGroups(waits))
	}
	return operation.Wait(op, listGroups(waits))
}

// begin starts op and cancels running operations of the opposite kind on the node.
func begin(state fleet.State, op fleet.Operation, groups []group, opposite fleet.OperationKind, what string) (operation.Step, bool) {
	s, due := operation.Advance(state, op, fleet.OperationRunning, "")
	for _, other := range operation.Open(state) {
		if other.Kind == opposite && other.Node == op.Node && operation.Begun(other) {
			ended, _ := operation.Finish(state, other, true, "operation "+op.ID+" superseded it: "+what)
			s.Operations = append(s.Operations, ended.Operations...)
		}
	}
	if state.Drained(op.Node) == (opposite == fleet.OperationDrain) {
		s.Events = []fleet.Event{operation.Event(state, strings.Join(names(groups), ", "), op, what, op.By+" requested operation "+op.ID)}
	}
	return s, due
}

func overdue(state fleet.State, op fleet.Operation, groups []group) bool {
	extended := op.Extend && state.AdvancedWithin(op.Within.Std(), names(groups)...)
	return state.Now.Sub(op.Since) >= op.Within.Std() && !extended
}

func fail(state fleet.State, op fleet.Operation, result Result, why string) (operation.Step, bool) {
	op.Result, _ = json.Marshal(result) // cannot fail
	return operation.Finish(state, op, true, why)
}

func stays(op fleet.Operation) string {
	return "the node stays drained until you run redfleet undrain " + op.Node
}

func done(op fleet.Operation) bool { return op.Phase == fleet.OperationDone }

// outcome summarizes a completed drain.
func outcome(op fleet.Operation, groups []group, moves []fleet.Operation) string {
	var moved, alone []string
	for _, g := range groups {
		if last := lastSwitchover(moves, g.name); last != nil && g.isCluster() {
			moved = append(moved, "shards of "+g.name)
		} else if last != nil {
			moved = append(moved, g.name+" to "+g.a.Master.Node)
		}
		if g.a.Quorum != nil && g.promotableCount() == 0 {
			alone = append(alone, g.name)
		}
	}
	text := op.Node + " is safe to shut down"
	if len(moved) > 0 {
		text += "; masters moved: " + abbreviate(moved, ", ")
	}
	if len(alone) > 0 {
		text += "; groups that cannot fail over until it returns: " + abbreviate(alone, ", ")
	}
	if len(op.Skip) > 0 {
		text += "; skipped: " + abbreviate(op.Skip, ", ")
	}
	return text
}

// maxListed limits the groups listed in a message.
const maxListed = 5

func listGroups(reasons []string) string { return abbreviate(reasons, "; ") }

func abbreviate(list []string, between string) string {
	if len(list) > maxListed {
		return fmt.Sprintf("%s%sand %d more", strings.Join(list[:maxListed], between), between, len(list)-maxListed)
	}
	return strings.Join(list, between)
}
