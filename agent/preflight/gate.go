package preflight

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
)

// gateRetry is the retry interval of a failed preflight, so that fixes are detected
// automatically.
const gateRetry = 5 * time.Second

// Gate blocks new instances until preflight passes, once per goal that adds any. It never blocks a
// previously started instance (promise fail-static). The main loop owns it; only the check runs in
// the background. A nil Gate blocks nothing.
type Gate struct {
	Check func(ctx context.Context, goal fleet.Goal) Document
	// Wake is called when a check has ended.
	Wake func()
	Now  func() time.Time

	// epoch identifies the goal that passed refers to.
	epoch  uint64
	passed bool
	// reason explains the block, and names lists the failed checks. Both are empty before the first
	// result.
	reason, names string
	retryAt       time.Time
	// running receives the result of the current check. It is nil if none is running.
	running chan gateResult
	work    sync.WaitGroup
	spare   spareChecks
}

// gateResult is the preflight result for one goal.
type gateResult struct {
	epoch    uint64
	document Document
}

// BlockNew removes the steps of new instances from out until preflight passes, and returns the reason.
// To limit events, changed is true only if the set of failed checks changed; their details may differ
// on every run.
func (g *Gate) BlockNew(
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
func (g *Gate) collectResult() {
	select {
	case v := <-g.running:
		g.running = nil
		g.reason, g.names = blockReason(v.document)
		if v.epoch == g.epoch {
			g.passed, g.retryAt = v.document.OK, g.Now().Add(gateRetry)
		}
	default:
	}
}

// start starts a check if one is due and none is running.
func (g *Gate) start(ctx context.Context, goal fleet.Goal) {
	if g.running != nil || g.Now().Before(g.retryAt) {
		return
	}
	done := make(chan gateResult, 1)
	g.running = done
	g.work.Go(func() {
		done <- gateResult{goal.Epoch, g.Check(ctx, goal)}
		g.Wake()
	})
}

// Close waits for a running check, whose context must be canceled.
func (g *Gate) Close() {
	if g != nil {
		g.work.Wait()
	}
}

// blockReason returns the preflight errors as one sentence, and the names of the failed checks.
func blockReason(d Document) (reason, names string) {
	if reason, names = failedChecks(d); names == "" {
		return "", ""
	}
	return fleet.Unfit + ", so nothing new is installed here: " + reason, names
}

// failedChecks returns the findings and the names of the failed checks.
func failedChecks(d Document) (findings, names string) {
	var parts []string
	for _, r := range d.Checks {
		if r.Status == Error {
			names += " " + r.Name
			parts = append(parts, fmt.Sprintf("%s: %s (%s)", r.Name, r.Found, r.Do))
		}
	}
	return strings.Join(parts, "; "), names
}
