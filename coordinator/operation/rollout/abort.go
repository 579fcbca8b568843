package rollout

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Abort returns a restart that has ended or, if it has started, that the leader ends before the next server. The spec is
// not involved.
func Abort(state fleet.State, op fleet.Operation, by string) (fleet.Operation, error) {
	if !op.IsRestart() {
		return op, fmt.Errorf("%s is not a restart, so only an admin of the fleet can abort it", op.ID)
	}
	if err := operation.CheckOpen(op); err != nil {
		return op, err
	}
	if i := slices.IndexFunc(op.Groups, func(name string) bool { return appliesSpec(state, op, name) }); i >= 0 {
		return op, fmt.Errorf("%s cannot be aborted, because it also applies settings from the spec that some servers of %s "+
			"do not have yet; let it complete, or apply the spec that you want", op.ID, op.Groups[i])
	}
	if !operation.Begun(op) {
		op.Aborted = true
		s, _ := operation.Finish(state, op, true, by+" aborted it before anything was changed")
		return s.Operations[0], nil
	}
	op.AbortedBy, op.Paused, op.Halted = by, by, false
	op.SetWaits("")
	return op, nil
}

// appliesSpec reports whether a restart has taken over a change of directives or engine that the group would be left
// without, or with on only some servers.
func appliesSpec(state fleet.State, op fleet.Operation, name string) bool {
	rec, known := state.Groups[name]
	if !known || state.Spec == nil {
		return false
	}
	g := group{state: state, op: op, rec: rec}
	differs := func(s *fleet.Settings) bool {
		lacks := func(i instance) bool { return !i.goal.Config.Equal(s.Config) }
		return s != nil && s.Rolling != nil && (s.Upgrade != nil || slices.ContainsFunc(g.serversOn(g.nodes()...), lacks))
	}
	if operation.Begun(op) && differs(rec.Settings) {
		return true
	}
	_, named := state.Spec.Spec.Group(name)
	reached := rec.Settings != nil && rec.Settings.Request == op.ID
	hasOtherRollout := len(fleet.OpenOperations(state, name, fleet.OperationRollout)) > 1
	return named && !reached && !hasOtherRollout && differs(withNewDirectives(state, op, name).Settings)
}

// stop ends an aborted restart, one group at a time. A server that was told to restart must first be back, or have failed:
// its goal cannot be withdrawn. The other servers then get the change number without a restart.
func stop(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	parts, waits := state.Parts(), ""
	for _, name := range op.Groups {
		rec := state.Groups[name]
		if rec.Settings == nil || rec.Settings.Rolling == nil {
			continue
		}
		g := group{state: parts.Of(name), op: op, rec: rec}
		switch d, pending := g.awaitHealthy(o, g.awaited()); {
		case !pending || d.failed != "":
			return g.abandon(d.failed), true
		case d.waits == "":
			return d.step, true
		default:
			waits = cmp.Or(waits, name+": "+d.waits)
		}
	}
	if waits != "" {
		return operation.Wait(op, waits)
	}
	op.Aborted, op.Paused = true, ""
	return operation.Finish(state, op, true, op.AbortedBy+" aborted it; no further server was restarted")
}

// abandon ends the group's part in an aborted restart, and records which servers it has left out.
func (g group) abandon(failure string) operation.Step {
	left := slices.DeleteFunc(g.nodes(), func(node string) bool { return slices.Contains(g.rec.Settings.Rolling.Given, node) })
	why := fmt.Sprintf("by %s; not restarted: %s", g.op.AbortedBy, cmp.Or(strings.Join(left, ", "), "none"))
	if failure != "" {
		why += "; " + failure
	}
	e := operation.Event(g.state, g.rec.Name, g.op, "the restart of group "+g.rec.Name+" was aborted (operation "+g.op.ID+")", why)
	e.SharedWhy = false // the reason is about this group only
	s := g.write(nil)
	s.Events = []fleet.Event{e}
	return s
}
