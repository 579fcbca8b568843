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
		Next: next, Inherits: true, Mends: true, Yields: yieldsToMembership, Undo: fleet.GroupSpec.WithSettingsOf,
		Words: func(r fleet.Operation) string { return describe(r) + describeTogether(r) },
	}
}

func describe(r fleet.Operation) string {
	if r.Rollout.Again {
		return "rolling restart of " + listNames(r.Groups)
	}
	return "rollout of new settings to " + listNames(r.Groups)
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

func progressOf(w fleet.State, r fleet.Operation) (p progress) {
	parts := w.Parts()
	for _, name := range r.Groups {
		switch rec := w.Groups[name]; {
		case !parts.Named(name) || rec.Phase != fleet.PhaseServing:
		case rec.Settings == nil || rec.Settings.Request != r.ID:
			p.waiting = append(p.waiting, name)
		case rec.Settings.Rolling == nil:
			p.done = append(p.done, name)
		case rec.Settings.Rolling.Parked:
			p.parked = append(p.parked, group{w: parts.Of(name), r: r, rec: rec})
		default:
			p.active = append(p.active, group{w: parts.Of(name), r: r, rec: rec})
		}
	}
	return p
}

func next(w fleet.State, r fleet.Operation, o operation.Options) (operation.Step, bool) {
	p := progressOf(w, r)
	if r.Phase == fleet.OperationPending {
		return begin(w, r, p)
	}
	if r.Phase == fleet.OperationSoak {
		return soak(w, r)
	}
	if win, announced := r.Window(); announced {
		return runWindow(w, r, o, win, p.parked)
	}
	if p.left() == 0 {
		return finish(w, r, p)
	}
	return waves(w, r, o, p)
}

func (p progress) left() int { return len(p.waiting) + len(p.active) + len(p.parked) }

// waves advances the active groups, and starts another if the limit allows.
func waves(w fleet.State, r fleet.Operation, o operation.Options, p progress) (operation.Step, bool) {
	most, failures := r.Rollout.MaxUnavailable, r.Rollout.MaxFailures
	if r.Phase == fleet.OperationCanary {
		most, failures = 1, 0
	}
	mayEnd := r.Phase == fleet.OperationWaves || !slices.ContainsFunc(p.active, group.restarts)
	var due []operation.Step
	var waits, failed []string
	for _, g := range p.active {
		switch v := g.next(o, mayEnd); {
		case v.failed != "":
			failed = append(failed, g.rec.Name+": "+v.failed)
		case v.waits != "":
			waits = append(waits, g.rec.Name+": "+v.waits)
		default:
			due = append(due, v.step)
		}
	}
	switch {
	case len(failed) > failures:
		return halt(w, r, failed)
	case len(due) > 0:
		return due[0], true
	case len(p.waiting) > 0 && len(p.active) < most:
		return operation.Step{Requests: []fleet.Operation{r}, Groups: []fleet.Group{withNewDirectives(w, r, p.waiting[0])}}, true
	}
	unready := slices.IndexFunc(p.parked, func(g group) bool { return !g.ready() })
	switch {
	case unready >= 0 && len(p.active) < most:
		return p.parked[unready].park(false), true
	case len(waits) > 0:
		return operation.Wait(r, p.describe(waits[0], len(failed)))
	case unready < 0 && len(p.parked) > 0 && len(p.waiting) == 0:
		return announce(w, r, p.parked)
	}
	return halt(w, r, failed) // failed groups block all remaining ones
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
func begin(w fleet.State, r fleet.Operation, p progress) (operation.Step, bool) {
	var earlier []fleet.Operation
	for _, other := range operation.Open(w) {
		rest := slices.DeleteFunc(slices.Clone(other.Groups), func(name string) bool { return slices.Contains(r.Groups, name) })
		if other.Kind != fleet.OperationRollout || !operation.Begun(other) || len(rest) == len(other.Groups) {
			continue
		}
		if len(rest) == 0 {
			ended, _ := operation.Finish(w, other, true, "operation "+r.ID+" took over the remaining work")
			other = ended.Requests[0]
		} else {
			other.Groups = rest
		}
		earlier = append(earlier, other)
	}
	s, due := operation.Advance(w, r, fleet.OperationCanary, "")
	s.Requests = append(s.Requests, earlier...)
	for _, name := range p.waiting {
		if was := w.Groups[name].Settings; was != nil && was.Rolling != nil && !was.Rolling.Parked && len(s.Groups) < operation.AtOnce {
			s.Groups = append(s.Groups, withNewDirectives(w, r, name))
		}
	}
	return s, due
}

// soak waits out the soak time. If the canary fails, it halts, and the next server becomes the
// canary.
func soak(w fleet.State, r fleet.Operation) (operation.Step, bool) {
	c := r.Canary
	if !slices.Contains(r.Groups, c.Group) || w.Groups[c.Group].Settings == nil { // the group was taken over or removed
		r.Canary = fleet.Canary{}
		return operation.Advance(w, r, fleet.OperationCanary, "")
	}
	g := group{w: w, r: r, rec: w.Groups[c.Group]}
	ill, _ := g.whyUnhealthy(c.Node)
	if ill == "" && g.invocationIDs(c.Node) != c.Invocation {
		ill = "the server on " + c.Node + " restarted unexpectedly"
	}
	if ill != "" {
		r.Phase, r.Canary = fleet.OperationCanary, fleet.Canary{}
		return halt(w, r, []string{c.Group + ": " + ill})
	}
	if gate, closed := g.gateAfterRestart(c.Node); closed != "" {
		return extendSoak(w, r, gate, closed)
	}
	if !c.Worse.IsZero() {
		r.Canary.Worse = time.Time{}
		return operation.Step{Requests: []fleet.Operation{r}}, true
	}
	if w.Now.Sub(r.Since) < r.Rollout.Soak.Std() {
		return operation.Wait(r, fmt.Sprintf("%s: the server on %s must stay healthy for %s", c.Group, c.Node, r.Rollout.Soak))
	}
	r.Canary = fleet.Canary{}
	return operation.Advance(w, r, fleet.OperationWaves, "")
}

// soakGateTimeout is how long a gate may stay closed during the soak. It spans a few measurements.
const soakGateTimeout = 15 * time.Second

// extendSoak extends the soak while a gate is closed, and halts if that persists; a resume then soaks
// the same canary again. A save is exempt from soakGateTimeout, because it is normal work and slows any
// disk.
func extendSoak(w fleet.State, r fleet.Operation, gate fleet.Gate, closed string) (operation.Step, bool) {
	was, why := r.Canary.Worse, r.Canary.Group+": "+closed
	r.Canary.Worse = cmp.Or(was, w.Now)
	lasts := w.Now.Sub(r.Canary.Worse) >= soakGateTimeout
	if gate == fleet.GateSave {
		r.Canary.Worse, lasts = time.Time{}, false
	}
	if lasts || w.Now.Sub(r.Since) >= r.Rollout.Soak.Std()+r.Rollout.Deadline.Std() {
		return halt(w, r, []string{why})
	}
	if r.Canary.Worse.Equal(was) {
		return operation.Wait(r, why)
	}
	return operation.Step{Requests: []fleet.Operation{r}}, true
}

func halt(w fleet.State, r fleet.Operation, failed []string) (operation.Step, bool) {
	r.Canary.Worse = time.Time{}
	why := strings.Join(failed[:min(len(failed), maxNamed)], "; ")
	if len(failed) > maxNamed {
		why += fmt.Sprintf("; and %d more (see redfleet events)", len(failed)-maxNamed)
	}
	back := "; roll back with redfleet spec revert, or"
	if r.Rollout.Again {
		back = ";"
	}
	s, due := operation.Halt(r, why+back+" continue with redfleet operations resume")
	for _, one := range failed {
		name, reason, _ := strings.Cut(one, ": ")
		e := operation.Event(w, name, r, "rollout "+r.ID+" has halted", reason)
		e.SharedWhy = false // the reason is about this group only
		s.Events = append(s.Events, e)
	}
	return s, due
}

func finish(w fleet.State, r fleet.Operation, p progress) (operation.Step, bool) {
	outcome := "the servers of " + cmp.Or(listNames(p.done), "no group") + " are running with the settings in the spec"
	if left := slices.DeleteFunc(slices.Clone(r.Groups), func(name string) bool { return slices.Contains(p.done, name) }); len(left) > 0 {
		outcome += "; skipped, no longer serving: " + listNames(left)
	}
	return operation.Finish(w, r, len(p.done) == 0, outcome+describeSwitched(r))
}
