// Package cutover implements the operation that closes a group in favor of another, or reopens it. The group's record
// decides every race: a cutover is committed only while that record still has it in fleet.CutoverClosing.
package cutover

import (
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Kind returns the operation kind.
func Kind() operation.Kind {
	return operation.Kind{
		Name: fleet.OperationCutover, Phases: []fleet.OperationPhase{fleet.OperationRunning}, Next: next,
		Brief: true, KeepsSpec: true, Describe: describe,
	}
}

func describe(op fleet.Operation) string {
	switch c := op.Cutover; c.Phase {
	case fleet.CutoverClosing:
		return "preparation of the cutover from " + c.From + " to " + c.To
	case fleet.CutoverClosed:
		return "cutover from " + c.From + " to " + c.To
	default:
		return "reopening of group " + c.From
	}
}

func next(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	c := op.Cutover
	old := state.Groups[c.From]
	if old.ID == "" || old.ID != c.FromID {
		return operation.Finish(state, op, true, "group "+c.From+" no longer exists")
	}
	preparing := old.Cutover.ID == c.ID && old.Cutover.Phase == fleet.CutoverClosing
	switch {
	case c.Phase == fleet.CutoverReopening:
		return reopen(state, op, old)
	case c.Phase == fleet.CutoverClosing && !operation.Begun(op):
		return prepare(state, op, old)
	case c.Phase == fleet.CutoverClosed && (preparing || c.ID == op.ID && !old.Cutover.Phase.Closes()):
		return commit(state, op, old)
	case !preparing:
		return operation.Finish(state, op, c.Phase == fleet.CutoverClosed, "the preparation has ended")
	case c.Phase == fleet.CutoverReopened:
		return open(state, op, old, "the cutover to "+c.To+" was canceled")
	case c.Phase == fleet.CutoverClosing && o.Known(op.ID) >= op.Within.Std():
		return open(state, op, old, "the cutover to "+c.To+" was not committed within "+op.Within.Std().String())
	}
	return operation.Step{}, false
}

// targetRefusal returns why the target cannot take over, or "".
func targetRefusal(state fleet.State, c fleet.Cutover) string {
	switch target := state.Groups[c.To]; {
	case target.ID == "" || target.ID != c.ToID || c.ToID == c.FromID:
		return "group " + c.To + " no longer exists"
	case target.Cutover.Phase.Closes():
		return "group " + c.To + " is closed"
	}
	return ""
}

// prepare makes the agents store the closure. The operation stays open until the cutover is committed or undone.
func prepare(state fleet.State, op fleet.Operation, old fleet.Group) (operation.Step, bool) {
	why := targetRefusal(state, op.Cutover)
	if old.Cutover.Phase.Closes() {
		why = "group " + old.Name + " already has a cutover to " + old.Cutover.To
	}
	if why != "" {
		return operation.Finish(state, op, true, why)
	}
	old.Cutover = op.Cutover
	s, due := operation.Advance(state, op, fleet.OperationRunning, "")
	s.Groups = []fleet.Group{old}
	return s, due
}

// commit closes the group and passes on its addresses in one transaction.
func commit(state fleet.State, op fleet.Operation, old fleet.Group) (operation.Step, bool) {
	c := op.Cutover
	if why := targetRefusal(state, c); why != "" {
		return operation.Finish(state, op, true, why)
	}
	route, routed := state.Parts().Route(old.Name)
	if c.MoveProxies && !routed {
		return operation.Finish(state, op, true, "proxies do not serve group "+old.Name)
	}
	old.Cutover = c
	s, due := operation.Finish(state, op, false, "group "+old.Name+" is closed")
	s.Groups = []fleet.Group{old}
	s.Events = []fleet.Event{operation.Event(state, old.Name, op, "group "+old.Name+" is closed", "it was cut over to "+c.To)}
	if c.MoveProxies {
		target := state.Groups[c.To]
		own := fleet.InheritedAddress{Group: old.Name, GroupID: old.ID, Service: route.Service, Port: route.Port}
		target.Inherited = slices.Concat(target.Inherited, old.Inherited, []fleet.InheritedAddress{own})
		s.Groups = append(s.Groups, target)
	}
	return s, due
}

// reopen takes the group's addresses back, and opens it once no proxy serves them from another group.
func reopen(state fleet.State, op fleet.Operation, old fleet.Group) (operation.Step, bool) {
	if old.Cutover.ID == "" { // the record has lost it, but the servers are still closed
		old.Cutover = op.Cutover
	}
	if old.Cutover.ID != op.Cutover.ID || !old.Cutover.Phase.Closes() {
		return operation.Finish(state, op, false, "group "+old.Name+" was already reopened")
	}
	isOwn := func(a fleet.InheritedAddress) bool { return a.GroupID == old.ID }
	returns := func(a fleet.InheritedAddress) bool { return isOwn(a) || slices.Contains(old.Inherited, a) }
	if !operation.Begun(op) {
		s, due := operation.Advance(state, op, fleet.OperationRunning, "")
		for _, name := range slices.Sorted(maps.Keys(state.Groups)) {
			if g := state.Groups[name]; slices.ContainsFunc(g.Inherited, isOwn) {
				g.Inherited = slices.DeleteFunc(slices.Clone(g.Inherited), returns)
				s.Groups = append(s.Groups, g)
			}
		}
		old.Cutover.Phase = fleet.CutoverReopening
		s.Groups = append(s.Groups, old)
		return s, due
	}
	if late := proxiesServing(state, old); len(late) > 0 {
		why := "waiting for these proxies to take the addresses back: " + strings.Join(late, ", ")
		if i := slices.IndexFunc(late, func(name string) bool { return !state.Proxies[name].Alive }); i >= 0 {
			why += "; " + late[i] + " is offline, so start it or run: redfleet proxy forget " + late[i]
		}
		return operation.Wait(op, why)
	}
	return open(state, op, old, "writes to "+old.Cutover.To+" since the cutover were not copied back")
}

// proxiesServing returns the proxies that may serve a group's addresses from another group. That includes a stopped
// one, which would start with its saved routes.
func proxiesServing(state fleet.State, old fleet.Group) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(state.Proxies)), func(name string) bool {
		p := state.Proxies[name]
		return p.Problem == "" && !slices.ContainsFunc(p.Report.Former, func(g fleet.ProxyGroup) bool {
			return g.Group == old.Name
		})
	})
}

func open(state fleet.State, op fleet.Operation, old fleet.Group, why string) (operation.Step, bool) {
	old.Cutover.Phase = fleet.CutoverReopened
	s, due := operation.Finish(state, op, false, "group "+old.Name+" accepts writes again: "+why)
	s.Groups = []fleet.Group{old}
	s.Events = []fleet.Event{operation.Event(state, old.Name, op, "group "+old.Name+" was reopened", why)}
	return s, due
}
