package agent

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/distro"
	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/internal/fleet"
)

// preflightRetry is the retry interval of a failed preflight, so that fixes are detected
// automatically.
const preflightRetry = 5 * time.Second

// preflightGate blocks new instances until preflight passes, once per goal that adds any. It never blocks a
// previously started instance (promise fail-static). The main loop owns it; only the check runs in
// the background.
type preflightGate struct {
	check func(ctx context.Context, goal fleet.Goal) preflight.Document
	wake  func()
	now   func() time.Time

	// epoch identifies the goal that passed refers to.
	epoch  uint64
	passed bool
	// reason explains the block, and names lists the failed checks. Both are empty before the first
	// result.
	reason, names string
	retryAt       time.Time
	// running receives the result of the current check. It is nil if none is running.
	running chan preflightResult
	work    sync.WaitGroup
	spare   spareChecks
}

// preflightResult is the preflight result for one goal.
type preflightResult struct {
	epoch    uint64
	document preflight.Document
}

// newGate returns the agent's gate, or nil if the platform requires no preflight.
func (a *agent) newGate() *preflightGate {
	if !a.platform.RequiresPreflight() {
		return nil
	}
	g := &preflightGate{now: a.now, wake: a.updates.wakeUp, check: a.outside.Preflight}
	if g.check == nil {
		g.check = a.preflight
	}
	return g
}

func (a *agent) preflight(ctx context.Context, goal fleet.Goal) preflight.Document {
	a.unmanaged.probing.Lock()
	defer a.unmanaged.probing.Unlock()
	a.clearDistro(ctx, goal)
	return preflight.Run(ctx, preflight.ForAgent(ctx, a.cfg, goal, a.client), a.cfg.PreflightIgnore)
}

// clearDistro takes the distribution's unused units out of service (hazard E2). Preflight reports
// those in use.
func (a *agent) clearDistro(ctx context.Context, goal fleet.Goal) {
	err := distro.Clear(ctx, a.effects, adoptedUnits(&goal), func(what string) {
		a.log.Warn(what)
		a.pub.RecordEvent(fleet.Event{What: "on " + a.cfg.Node + " " + what, Why: "at its next start it would take a port that a redfleet instance needs"})
	})
	if err != nil {
		a.log.WithError(err).Warn("cannot check or disable the distribution's Redis")
	}
}

// blockNew removes the steps of new instances from out until preflight passes, and returns the reason.
// To limit events, changed is true only if the set of failed checks changed; their details may differ
// on every run.
func (g *preflightGate) blockNew(
	ctx context.Context, goal fleet.Goal, facts converge.Facts, out *converge.Outcome,
) (reason string, changed bool) {
	if g == nil {
		return "", false
	}
	fresh := newInstances(facts, out.Steps)
	before := g.names
	g.collectResult()
	if len(fresh) == 0 {
		return "", false
	}
	if g.epoch != goal.Epoch {
		g.epoch, g.passed, g.retryAt = goal.Epoch, false, time.Time{}
	}
	if g.passed {
		return "", false
	}
	g.start(ctx, goal)
	reason, code := g.reason, fleet.CodePreflightFailed
	if reason == "" {
		reason, code = "preflight checks are in progress", ""
	}
	out.Steps = slices.DeleteFunc(out.Steps, func(s converge.Step) bool { return fresh[s.Instance] })
	for id := range fresh {
		out.Reasons[id], out.Codes[id] = reason, code
	}
	return reason, g.names != "" && g.names != before
}

// newInstances returns the instances in steps that never started on this node.
func newInstances(facts converge.Facts, steps []converge.Step) map[fleet.InstanceID]bool {
	fresh := map[fleet.InstanceID]bool{}
	for _, s := range steps {
		// An adopted instance is already running, and cleanup after a removed group needs no
		// preflight.
		old := s.Kind == converge.GiveWay || s.Kind == converge.AddPassword ||
			s.Kind == converge.Retire || s.Kind == converge.Release
		if !facts.Instances[s.Instance].Memory.Started && !old {
			fresh[s.Instance] = true
		}
	}
	return fresh
}

// collectResult collects the result of a finished check, if any.
func (g *preflightGate) collectResult() {
	select {
	case v := <-g.running:
		g.running = nil
		g.reason, g.names = preflightFailure(v.document)
		if v.epoch == g.epoch {
			g.passed, g.retryAt = v.document.OK, g.now().Add(preflightRetry)
		}
	default:
	}
}

// start starts a check if one is due and none is running.
func (g *preflightGate) start(ctx context.Context, goal fleet.Goal) {
	if g.running != nil || g.now().Before(g.retryAt) {
		return
	}
	done := make(chan preflightResult, 1)
	g.running = done
	g.work.Go(func() {
		done <- preflightResult{goal.Epoch, g.check(ctx, goal)}
		g.wake()
	})
}

// close waits for a running check, whose context must be canceled.
func (g *preflightGate) close() {
	if g != nil {
		g.work.Wait()
	}
}

// preflightFailure returns the preflight errors as one sentence, and the names of the failed checks.
func preflightFailure(d preflight.Document) (reason, names string) {
	if reason, names = preflightErrors(d); names == "" {
		return "", ""
	}
	return fleet.Unfit + ", so nothing new is installed here: " + reason, names
}

// preflightErrors returns the findings and the names of the failed checks.
func preflightErrors(d preflight.Document) (findings, names string) {
	var parts []string
	for _, r := range d.Checks {
		if r.Status == preflight.Error {
			names += " " + r.Name
			parts = append(parts, fmt.Sprintf("%s: %s (%s)", r.Name, r.Found, r.Do))
		}
	}
	return strings.Join(parts, "; "), names
}
