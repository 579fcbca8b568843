// Package tls switches serving groups between plaintext and TLS, one fleet.TLSStage at a time.
//
// The stages are off, prepared, both, ready, switched and on. Each waits for every instance, and for
// at least two seconds so that proxies learn of it.
//
// An agent that exits as its server switches resumes on restart, and the last stage then also closes
// existing TLS connections once. After a reboot, a server starts at the stage in its goal, and a
// sentinel as it last ran.
package tls

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// Dwell is the minimum duration of a stage, so that proxies receive its route.
const Dwell = 2 * time.Second

// retryTimeout is how long an agent may fail to apply a stage before the operation halts.
const retryTimeout = time.Minute

// Kind returns the TLS change operation. It targets the current spec, so a later spec can reverse
// it.
func Kind() operation.Kind {
	return operation.Kind{
		Name: fleet.OperationTLS, Phases: []fleet.OperationPhase{fleet.OperationRunning}, Next: next, Inherits: true, Undo: fleet.GroupSpec.WithTLSOf, Limit: retryTimeout,
		Describe: func(op fleet.Operation) string { return "TLS change of " + strings.Join(op.Groups, ", ") },
	}
}

// Token identifies a group's current stage for operation.Options.Known.
func Token(rec fleet.Group) string { return fmt.Sprintf("tls %s %d", rec.ID, rec.TLS.Step) }

func next(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	jobs := reconnectsOf(op)
	if jobs.Running != "" {
		return jobs.run(state, op, jobs.Running, o)
	}
	spec := state.Spec.Spec.WithDefaults()
	var s operation.Step
	var waits, failures, done []string
	for _, name := range op.Groups {
		g, named := spec.Group(name)
		rec := state.Groups[name]
		if !named || rec.Phase != fleet.PhaseServing {
			continue // removed in the meantime
		}
		to := rec.TLS.Stage.Towards(g.TLS)
		switch why := whyHeld(state, op, rec, to, o); {
		case jobs.due(state, rec, to):
			return jobs.run(state, op, name, o)
		case why != "":
			waits = append(waits, fmt.Sprintf("%s is at stage %s: %s", name, stage(rec.TLS), why))
			if o.Late && o.Known(Token(rec)) >= retryTimeout {
				failures = append(failures, failing(state, rec)...)
			}
		case to == stage(rec.TLS):
			done = append(done, fmt.Sprintf("%s has tls = %q", name, to))
		default:
			rec.TLS = withStage(rec.TLS, to, g)
			s.Groups = append(s.Groups, rec)
			s.Events = append(s.Events, operation.Event(state, name, op, fmt.Sprintf("group %s is moving to TLS stage %s", name, to), "requested by an operator: operation "+op.ID))
		}
	}
	switch {
	case len(s.Groups) > 0:
		begun, _ := operation.Advance(state, op, fleet.OperationRunning, "")
		s.Operations = begun.Operations
		return s, true
	case len(failures) > 0:
		return operation.Halt(op, fmt.Sprintf("%s. Fix that and run redfleet operations resume %s, or apply the spec with its previous tls", failures[0], op.ID))
	case len(waits) > 0:
		return operation.Wait(op, waits[0])
	case len(done) == 0:
		return operation.Finish(state, op, true, "no longer serving: "+strings.Join(op.Groups, ", "))
	}
	s, _ = operation.Finish(state, op, false, strings.Join(done, ", "))
	s.Operations = append(s.Operations, superseded(state, op)...)
	return s, true
}

// failing lists the running instances whose agents report an error for the group's stage.
func failing(state fleet.State, rec fleet.Group) (failures []string) {
	for _, i := range health.Members(state, rec.Name) {
		if why := i.Last.TLS.Waits; i.Running() != nil && why != "" && i.Last.TLS.WaitsCode() != fleet.CodeWaitsForMaster {
			failures = append(failures, fmt.Sprintf("%s cannot apply the TLS stage %s: %s", nameOf(i), stage(rec.TLS), why))
		}
	}
	return failures
}

// superseded ends the halted TLS changes whose groups have all reached their spec through op.
func superseded(state fleet.State, op fleet.Operation) (ended []fleet.Operation) {
	for _, other := range operation.Open(state) {
		covered := !slices.ContainsFunc(other.Groups, func(name string) bool { return !slices.Contains(op.Groups, name) })
		if other.Kind == op.Kind && other.Halted && covered {
			s, _ := operation.Finish(state, other, true, "superseded by operation "+op.ID)
			ended = append(ended, s.Operations...)
		}
	}
	return ended
}

func stage(tlsMode fleet.TLSMode) fleet.TLSStage { return cmp.Or(tlsMode.Stage, fleet.TLSOff) }

// withStage advances way to a stage, adopting the spec's second port if none is in use. A spec
// without TLS has no validated second port, so disabling TLS reuses the previous one.
func withStage(tlsMode fleet.TLSMode, to fleet.TLSStage, g fleet.GroupSpec) fleet.TLSMode {
	if !tlsMode.HasSecond() && (g.UsesTLS() || g.TLSPort != 0) {
		tlsMode.Shift = g.SecondPort() - g.Port
	}
	tlsMode.Stage, tlsMode.Step = to, tlsMode.Step+1
	return tlsMode
}

// whyHeld returns why a group cannot leave its stage or has not completed the final one, or "".
func whyHeld(state fleet.State, op fleet.Operation, rec fleet.Group, to fleet.TLSStage, o operation.Options) string {
	all := health.Members(state, rec.Name)
	if why := whyBehind(all, rec, to); why != "" || to == stage(rec.TLS) {
		return why
	}
	if o.Known(Token(rec)) < Dwell && rec.TLS.Step > 0 {
		return "waiting for the proxies to receive their routes"
	}
	if !rec.TLS.Certified() {
		return cmp.Or(whyUncertified(all, rec), whyBusy(state, op, rec.Name))
	}
	if to.From(fleet.TLSSwitched) == rec.TLS.Switched() || turnsBack(all, rec) {
		return ""
	}
	if why := plaintextClients(state, rec, all); why != "" && !slices.Contains(op.Force, fleet.ForcePlaintextClients) {
		return why
	}
	if a := assess.Group(state, rec.Name); a.State != fleet.GroupServing {
		return "waiting for the group to become healthy before switching ports: " + a.Reason
	}
	return whyBusy(state, op, rec.Name)
}

func nameOf(m health.Member) string { return fmt.Sprintf("%s on %s", m.Goal.ID, m.Node) }

// whyBehind returns a reason to wait if the next step could leave an instance two stages from the
// others. When reversing, an instance still at the target stage is safe.
func whyBehind(all []health.Member, rec fleet.Group, to fleet.TLSStage) string {
	for _, i := range all {
		switch has := i.Last.TLS; {
		case has.Step == rec.TLS.Step, to != stage(rec.TLS) && stage(has.TLSMode) == to:
		case !i.Online():
			return "waiting for " + nameOf(i) + ", whose agent is not reporting; if the node is permanently lost, run redfleet node remove"
		default:
			return strings.TrimSuffix("waiting for "+nameOf(i)+": "+cmp.Or(has.Waits, i.Last.Reason), ": ")
		}
	}
	return ""
}

// turnsBack reports whether an instance lags behind the recorded step. The group may be unhealthy
// until all match.
func turnsBack(all []health.Member, rec fleet.Group) bool {
	return slices.ContainsFunc(all, func(i health.Member) bool { return i.Last.TLS.Step != rec.TLS.Step })
}

// whyUncertified returns a reason to wait until every instance has the issuer. A TLS server needs it
// to start, possibly during a Consul outage.
func whyUncertified(all []health.Member, rec fleet.Group) string {
	if rec.Certified == nil {
		return "waiting for the group's issuer; see redfleet events"
	}
	for _, i := range all {
		if i.Last.SecretVersion < rec.Certified.Changed {
			return "waiting for " + nameOf(i) + " to receive the group's issuer"
		}
	}
	return ""
}

// plaintextClients returns a reason to wait while an instance or a proxy has clients without TLS, or "".
func plaintextClients(state fleet.State, rec fleet.Group, all []health.Member) string {
	var found []string
	for _, name := range slices.Sorted(maps.Keys(state.Proxies)) {
		p := state.Proxies[name]
		for _, g := range p.Report.Groups {
			if p.Alive && g.Group == rec.Name && len(g.PlaintextClients) > 0 && !rec.TLS.Switched() {
				found = append(found, "proxy "+name+" from "+strings.Join(g.PlaintextClients, ", "))
			}
		}
	}
	for _, i := range all {
		if hosts := i.Last.TLS.ClearClients; len(hosts) > 0 {
			found = append(found, nameOf(i)+" from "+strings.Join(hosts, ", "))
		}
	}
	if len(found) == 0 {
		return ""
	}
	return "plaintext clients would be locked out: connected to " + strings.Join(found[:min(len(found), 3)], "; to ") +
		". Move them to TLS at a proxy, or apply the spec with --end-clear-clients"
}

// whyBusy returns a reason to wait if another operation is active in the group. Others never wait for
// a TLS change, which may depend on a node replacement.
func whyBusy(state fleet.State, op fleet.Operation, group string) string {
	for _, other := range operation.Open(state) {
		if other.Kind != op.Kind && operation.Begun(other) && !other.Halted && other.Paused == "" && !other.Rotates() && slices.Contains(other.Groups, group) {
			return "waiting for operation " + other.ID
		}
	}
	return ""
}
