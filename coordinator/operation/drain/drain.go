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
		{Name: fleet.OperationDrain, Phases: begun, Next: drain, KeepsSpec: true, Words: func(r fleet.Operation) string { return "drain of " + r.Node }},
		{Name: fleet.OperationUndrain, Phases: begun, Next: undrain, KeepsSpec: true, Words: func(r fleet.Operation) string { return "undrain of " + r.Node }},
	}
}

// Result describes a failed drain or undrain to the CLI.
type Result struct {
	// Late is set on timeout, and Lossy if a switchover may have lost writes.
	Late  bool `json:"late,omitempty"`
	Lossy bool `json:"lossy,omitempty"`
}

func drain(w fleet.State, r fleet.Operation, o operation.Options) (operation.Step, bool) {
	groups := groupsOn(w, r.Node, r.Skip)
	if r.Phase == fleet.OperationPending {
		if refused := Refusals(w, r.Node, r.Skip); len(refused) > 0 {
			return operation.Finish(w, r, true, listGroups(refused)+"; nothing was changed")
		}
		return begin(w, r, groups, fleet.OperationUndrain, r.Node+" is drained")
	}
	moves := failover.AskedBy(w, r)
	if i := slices.IndexFunc(moves, failover.Lossy); i >= 0 {
		return fail(w, r, Result{Lossy: true}, fmt.Sprintf("a switchover of %s may have lost writes (%s); %s", moves[i].Groups[0], moves[i].Outcome, stays(r)))
	}
	var waits []string
	var due *group
	for i, g := range groups {
		why, move := g.whyPending(moves)
		if why != "" {
			waits = append(waits, g.name+": "+why)
		}
		if move && due == nil {
			due = &groups[i]
		}
	}
	switch {
	case len(waits) == 0:
		return operation.Finish(w, r, false, outcome(r, groups, moves))
	case overdue(w, r):
		return fail(w, r, Result{Late: true}, fmt.Sprintf("after %s, %s is still not safe to shut down: %s; %s", r.Within, r.Node, listGroups(waits), stays(r)))
	case due != nil && len(slices.DeleteFunc(moves, done)) < maxConcurrentSwitchovers:
		ask := failover.For(w, r, o.ID(), due.name, r.Node, failover.Soft()...)
		ask.Within = failover.Briefly
		return operation.Step{Requests: []fleet.Operation{r, ask}}, true // include r, so that a concurrent pause fails the write
	}
	return operation.Wait(r, listGroups(waits))
}

// begin starts r and cancels running operations of the opposite kind on the node.
func begin(w fleet.State, r fleet.Operation, groups []group, opposite fleet.OperationKind, what string) (operation.Step, bool) {
	s, due := operation.Advance(w, r, fleet.OperationRunning, "")
	for _, other := range operation.Open(w) {
		if other.Kind == opposite && other.Node == r.Node && operation.Begun(other) {
			ended, _ := operation.Finish(w, other, true, "operation "+r.ID+" superseded it: "+what)
			s.Requests = append(s.Requests, ended.Requests...)
		}
	}
	if w.Drained(r.Node) == (opposite == fleet.OperationDrain) {
		s.Events = []fleet.Event{operation.Event(w, strings.Join(names(groups), ", "), r, what, r.By+" requested operation "+r.ID)}
	}
	return s, due
}

func overdue(w fleet.State, r fleet.Operation) bool { return w.Now.Sub(r.Since) >= r.Within.Std() }

func fail(w fleet.State, r fleet.Operation, result Result, why string) (operation.Step, bool) {
	r.Result, _ = json.Marshal(result) // cannot fail
	return operation.Finish(w, r, true, why)
}

func stays(r fleet.Operation) string {
	return "the node stays drained until you run redfleet undrain " + r.Node
}

func done(r fleet.Operation) bool { return r.Phase == fleet.OperationDone }

// outcome summarizes a completed drain.
func outcome(r fleet.Operation, groups []group, moves []fleet.Operation) string {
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
	text := r.Node + " is safe to shut down"
	if len(moved) > 0 {
		text += "; masters moved: " + abbreviate(moved, ", ")
	}
	if len(alone) > 0 {
		text += "; groups that cannot fail over until it returns: " + abbreviate(alone, ", ")
	}
	if len(r.Skip) > 0 {
		text += "; skipped: " + abbreviate(r.Skip, ", ")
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
