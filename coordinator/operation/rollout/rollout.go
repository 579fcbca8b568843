// Package rollout implements the rolling restart of serving groups with the spec's directives. A
// canary server restarts first and must stay healthy for a while; then several groups proceed in
// parallel. Each group restarts one server at a time, and its master only after a switchover.
//
// One goal at a time receives the new directives and a restart number. The agent restarts a server
// that last started under a lower number, so each restarts exactly once despite interruptions. Agents
// measure the gates only during a rollout, which keeps idle reports unchanged. The baseline is in the
// group record, for any coordinator to read.
//
// In a rollout that changes the engine:
//   - The unit's drop-in is rewritten before the stop, so a rollback also reaches a server in a
//     restart loop.
//   - Data compatibility is rechecked before each server, because a failover may have happened.
//   - A rollback sets unreadable files aside only on a replica of a responding master, and translates
//     newer directive names such as primaryauth.
//   - Sentinels are upgraded last, so an early rollback leaves them alone.
//   - apt packages are only unpacked, because installing them would prevent a rollback.
//
// In a rollout that changes the modules, a replica can lack a module of its master. It is a true copy until it skips one
// of that module's commands. Each restart is followed by a full sync.
//   - If the module is new, the servers without it are ineligible before one with it becomes master. They restart out
//     of turn if they skip a command, or if the master has no other replica.
//   - If the module is being removed, the replicas without it must stay eligible. One that skips a command is barred by
//     its agent and halts the rollout. A switchover checks for that itself, while writes are paused.
package rollout

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Kind returns the rollout operation.
func Kind() operation.Kind {
	return operation.Kind{
		Name: fleet.OperationRollout, Phases: []fleet.OperationPhase{fleet.OperationCanary, fleet.OperationSoak, fleet.OperationWaves},
		Next: next, Inherits: true, Repairs: true, Yields: yieldsToMembership, Undo: fleet.GroupSpec.WithSettingsOf,
		Describe: func(op fleet.Operation) string { return describe(op) + describeTogether(op) },
	}
}

func describe(op fleet.Operation) string {
	if op.Rollout.Again {
		return "rolling restart of " + listNames(op.Groups)
	}
	return "rollout of new settings to " + listNames(op.Groups)
}

// maxNamed limits the groups listed in a message.
const maxNamed = 5

func listNames(groups []string) string {
	if len(groups) > maxNamed {
		return fmt.Sprintf("%d groups", len(groups))
	}
	return strings.Join(groups, ", ")
}

// progress classifies a rollout's groups by state, omitting removed groups.
type progress struct {
	waiting, done  []string
	active, parked []group
}

func progressOf(state fleet.State, op fleet.Operation) (p progress) {
	parts := state.Parts()
	for _, name := range op.Groups {
		switch rec := state.Groups[name]; {
		case !parts.Named(name) || rec.Phase != fleet.PhaseServing:
		case rec.Settings == nil || rec.Settings.Request != op.ID:
			p.waiting = append(p.waiting, name)
		case rec.Settings.Rolling == nil:
			p.done = append(p.done, name)
		case rec.Settings.Rolling.Parked:
			p.parked = append(p.parked, group{state: parts.Of(name), op: op, rec: rec})
		default:
			p.active = append(p.active, group{state: parts.Of(name), op: op, rec: rec})
		}
	}
	return p
}

func next(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	if op.AbortedBy != "" {
		return stop(state, op, o)
	}
	p := progressOf(state, op)
	if op.Phase == fleet.OperationPending {
		return begin(state, op, p)
	}
	if op.Phase == fleet.OperationSoak {
		return soak(state, op)
	}
	if win, announced := op.Window(); announced {
		return runWindow(state, op, o, win, p.parked)
	}
	if p.left() == 0 {
		return finish(state, op, p)
	}
	return waves(state, op, o, p)
}

func (p progress) left() int { return len(p.waiting) + len(p.active) + len(p.parked) }

// waves advances the active groups, and starts another if the limit allows.
func waves(state fleet.State, op fleet.Operation, o operation.Options, p progress) (operation.Step, bool) {
	most, failures := op.Rollout.MaxUnavailable, op.Rollout.MaxFailures
	if op.Phase == fleet.OperationCanary {
		most, failures = 1, 0
	}
	mayEnd := op.Phase == fleet.OperationWaves || !slices.ContainsFunc(p.active, group.restarts)
	var due []operation.Step
	var waits, failed []string
	wait := operation.Queue // unless a group waits for something other than an undrain
	for _, g := range p.active {
		switch d := g.next(o, mayEnd); {
		case d.failed != "":
			failed = append(failed, g.rec.Name+": "+d.failed)
		case d.waits != "":
			waits = append(waits, g.rec.Name+": "+d.waits)
			if !d.drained {
				wait = operation.Wait
			}
		default:
			due = append(due, d.step)
		}
	}
	switch {
	case len(failed) > failures:
		return halt(state, op, failed)
	case len(due) > 0:
		return due[0], true
	case len(p.waiting) > 0 && len(p.active) < most:
		if len(waits) > 0 { // a busy coordinator may never reach the Wait below
			op.SetWaits(p.describe(waits[0], len(failed)))
		}
		return operation.Step{Operations: []fleet.Operation{op}, Groups: []fleet.Group{withNewDirectives(state, op, p.waiting[0])}}, true
	}
	unready := slices.IndexFunc(p.parked, func(g group) bool { return !g.ready(o) })
	switch {
	case unready >= 0 && len(p.active) < most:
		return p.parked[unready].park(false), true
	case len(waits) > 0:
		return wait(op, p.describe(waits[0], len(failed)))
	case unready < 0 && len(p.parked) > 0 && len(p.waiting) == 0:
		return announce(state, op, p.parked)
	}
	return halt(state, op, failed) // failed groups block all remaining ones
}

func (p progress) describe(waits string, failed int) string {
	all := len(p.done) + p.left()
	if all == 1 {
		return waits
	}
	parked := ""
	if len(p.parked) > 0 {
		parked = fmt.Sprintf(", %d have one server left", len(p.parked))
	}
	return fmt.Sprintf("%d of %d groups are done%s, %d failed; %s", len(p.done), all, parked, failed, waits)
}

// begin takes over the groups shared with earlier rollouts. Groups that were in progress start
// immediately, because the earlier directives may be keeping a server down.
func begin(state fleet.State, op fleet.Operation, p progress) (operation.Step, bool) {
	var earlier []fleet.Operation
	for _, other := range operation.Open(state) {
		rest := slices.DeleteFunc(slices.Clone(other.Groups), func(name string) bool { return slices.Contains(op.Groups, name) })
		if other.Kind != fleet.OperationRollout || !operation.Begun(other) || len(rest) == len(other.Groups) {
			continue
		}
		if len(rest) == 0 {
			ended, _ := operation.Finish(state, other, true, "operation "+op.ID+" took over the remaining work")
			other = ended.Operations[0]
		} else {
			other.Groups = rest
		}
		earlier = append(earlier, other)
	}
	s, due := operation.Advance(state, op, fleet.OperationCanary, "")
	s.Operations = append(s.Operations, earlier...)
	for _, name := range p.waiting {
		if was := state.Groups[name].Settings; was != nil && was.Rolling != nil && !was.Rolling.Parked && len(s.Groups) < operation.AtOnce {
			s.Groups = append(s.Groups, withNewDirectives(state, op, name))
		}
	}
	return s, due
}

// soak waits out the soak time. If the canary fails, it halts, and the next server becomes the
// canary.
func soak(state fleet.State, op fleet.Operation) (operation.Step, bool) {
	c := op.Canary
	if !slices.Contains(op.Groups, c.Group) || state.Groups[c.Group].Settings == nil { // the group was taken over or removed
		op.Canary = fleet.Canary{}
		return operation.Advance(state, op, fleet.OperationCanary, "")
	}
	g := group{state: state, op: op, rec: state.Groups[c.Group]}
	ill, _ := g.whyUnhealthy(c.Node)
	if ill == "" && g.invocationIDs(c.Node) != c.Invocation {
		ill = "the server on " + c.Node + " restarted unexpectedly"
	}
	if ill != "" {
		op.Phase, op.Canary = fleet.OperationCanary, fleet.Canary{}
		return halt(state, op, []string{c.Group + ": " + ill})
	}
	if gate, closed := g.gateAfterRestart(c.Node); closed != "" {
		return extendSoak(state, op, gate, closed)
	}
	if !c.WorseSince.IsZero() {
		op.Canary.WorseSince = time.Time{}
		return operation.Step{Operations: []fleet.Operation{op}}, true
	}
	if state.Now.Sub(op.Since) < op.Rollout.Soak.Std() {
		return operation.Wait(op, fmt.Sprintf("%s: the server on %s must stay healthy for %s", c.Group, c.Node, op.Rollout.Soak))
	}
	op.Canary = fleet.Canary{}
	return operation.Advance(state, op, fleet.OperationWaves, "")
}

// soakGateTimeout is how long a gate may stay closed during the soak. It spans a few measurements.
const soakGateTimeout = 15 * time.Second

// extendSoak extends the soak while a gate is closed, and halts if that persists; a resume then soaks
// the same canary again. A save is exempt from soakGateTimeout, because it is normal work and slows any
// disk.
func extendSoak(state fleet.State, op fleet.Operation, gate fleet.Gate, closed string) (operation.Step, bool) {
	was, why := op.Canary.WorseSince, op.Canary.Group+": "+closed
	op.Canary.WorseSince = cmp.Or(was, state.Now)
	lasts := state.Now.Sub(op.Canary.WorseSince) >= soakGateTimeout
	if gate == fleet.GateSave {
		op.Canary.WorseSince = time.Time{}
		lasts = false
	}
	overdue := state.Now.Sub(op.Since) >= op.Rollout.Soak.Std()+op.Rollout.Deadline.Std()
	if lasts || overdue && !extended(state, op, op.Canary.Group) {
		return halt(state, op, []string{why})
	}
	if op.Canary.WorseSince.Equal(was) {
		return operation.Wait(op, why)
	}
	return operation.Step{Operations: []fleet.Operation{op}}, true
}

func halt(state fleet.State, op fleet.Operation, failed []string) (operation.Step, bool) {
	op.Canary.WorseSince = time.Time{}
	why := strings.Join(failed[:min(len(failed), maxNamed)], "; ")
	if len(failed) > maxNamed {
		why += fmt.Sprintf("; and %d more (see redfleet events)", len(failed)-maxNamed)
	}
	s, due := operation.Halt(op, why+"; "+operation.HaltAdvice(state, op))
	for _, one := range failed {
		name, reason, _ := strings.Cut(one, ": ")
		e := operation.Event(state, name, op, "rollout "+op.ID+" has halted", reason)
		e.SharedWhy = false // the reason is about this group only
		s.Events = append(s.Events, e)
	}
	return s, due
}

func finish(state fleet.State, op fleet.Operation, p progress) (operation.Step, bool) {
	outcome := "the servers of " + cmp.Or(listNames(p.done), "no group") + " are running with the settings in the spec"
	if left := slices.DeleteFunc(slices.Clone(op.Groups), func(name string) bool { return slices.Contains(p.done, name) }); len(left) > 0 {
		outcome += "; skipped, no longer serving: " + listNames(left)
	}
	return operation.Finish(state, op, len(p.done) == 0, outcome+describeSwitched(op))
}
