package agent

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/settings"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
	"github.com/redfleet/redfleet/systemd"
)

// Poll intervals.
const (
	// pollBootstrap applies during bootstrap, when every pass can make progress.
	pollBootstrap = 15 * time.Millisecond
	// bootstrapBackoffDivisor backs off bootstrap polling to 1/bootstrapBackoffDivisor of the time waited so far.
	bootstrapBackoffDivisor = 20
	// pollWaiting applies while an instance waits for an external event.
	pollWaiting = 200 * time.Millisecond
	// pollIdle applies in the steady state.
	pollIdle = time.Second
	// retryFailed is the delay before a failed step is retried.
	retryFailed = time.Second
)

// trustedAfter is the uptime after which a server restarted after a crash may be restarted that way
// again, and is polled at the normal rate.
const trustedAfter = time.Minute

// failure is an instance's last step error and its retry time.
type failure struct {
	text  string
	until time.Time
	// kind is the step, and since is the time of its first consecutive failure.
	kind  converge.Kind
	since time.Time
}

// failingAfter is how long a step must fail before dependent operations halt.
const failingAfter = time.Minute

// withError returns f updated with a new error. A different kind of step resets since.
func (f failure) withError(kind converge.Kind, err error, now time.Time) failure {
	if f.kind != kind {
		f.kind, f.since = kind, now
	}
	f.text, f.until = err.Error(), now.Add(retryFailed)
	return f
}

// reported returns the failure once it has lasted failingAfter, and the zero value until then.
func (f failure) reported() fleet.Failure {
	if f.until.Sub(f.since) <= failingAfter {
		return fleet.Failure{}
	}
	return fleet.Failure{Action: string(f.kind), Error: f.text}
}

// String returns the failure as the reason in a report, or "" for the zero value.
func (f failure) String() string {
	if f.kind == "" {
		return ""
	}
	return string(f.kind) + " failed: " + f.text
}

// loop runs reconciliation passes until ctx is canceled.
func (a *agent) loop(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for ready := false; ; {
		select {
		case <-ctx.Done():
			a.notify.Stopping()
			return nil
		case <-timer.C:
		case <-a.wake:
		case <-a.units.Exits():
		}
		a.drainWakeUps() // one pass covers all pending wake-ups
		a.notify.Alive()
		again, err := a.reconcile(ctx)
		if err != nil {
			return err
		}
		if !ready { // ready after the first pass, even without Consul
			a.notify.Ready()
			ready = true
		}
		timer.Reset(again)
	}
}

// wakeUp triggers a pass without blocking. It is safe for concurrent use.
func (a *agent) wakeUp() { wakeup.Send(a.wake) }

// drainWakeUps drains pending wake-ups.
func (a *agent) drainWakeUps() {
	for {
		select {
		case <-a.wake:
		case _, open := <-a.units.Exits():
			if !open {
				return
			}
		default:
			return
		}
	}
}

// reconcile observes, plans, acts and reports once, and returns the delay until the next pass. An error
// stops the agent, and is reserved for interruptions by tests.
func (a *agent) reconcile(ctx context.Context) (time.Duration, error) {
	a.reviewGoal(ctx, a.goals.Latest())
	a.engines.Update(ctx, a.goal)
	if a.goal == nil {
		a.publish(nil, converge.Outcome{})
		return pollIdle, nil
	}
	if held := a.holdMovedContainer(); len(held.Reasons) > 0 {
		a.publish(nil, held)
		return pollWaiting, nil
	}
	a.purge(ctx)
	seen, facts := a.observeInstances(ctx)
	if a.watchMasters(ctx, seen) {
		seen, facts = a.observeInstances(ctx) // time has passed, and a marker may have been written
	}
	a.speedUpShutdowns(ctx, seen)
	a.watchStalledFailovers(ctx, seen)
	a.blocked.Check(ctx, a.goal, seen)
	a.addCopies(seen, facts)
	outcome := converge.Plan(*a.goal, facts)
	a.trackPositions(ctx, seen, outcome)
	a.applyPreflightGate(ctx, facts, &outcome)
	a.withholdSteps(&outcome)
	a.runMembers(ctx, seen, &outcome)
	a.restartCovered(ctx, seen, &outcome)
	a.reportRoleChanges(ctx, seen)
	a.watchForLoss(ctx, seen)
	a.events.ReportProblems(a.goal, seen)
	a.logs.AddExcerpts(ctx, a.goal, facts, outcome)
	a.events.ReportBlocked(a.goal, seen, outcome)
	a.awaitReplays(ctx, &outcome)
	acted, err := a.executeSteps(ctx, outcome.Steps)
	if err != nil {
		return 0, err
	}
	a.handleClaims(ctx, seen)
	a.trace.Flush(a.goal)
	a.publish(seen, outcome)
	a.demoteReplacedMasters(ctx, seen) // queries the whole group, which must not delay the Consul tag
	if a.promotionImminent(seen) {
		return pollFailover, nil
	}
	return a.nextPollDelay(acted, seen, outcome), nil
}

func (a *agent) nextPollDelay(
	acted bool, seen map[fleet.InstanceID]observe.Seen, outcome converge.Outcome,
) time.Duration {
	forming := false
	for _, g := range a.goal.Instances {
		forming = forming || g.Seed != nil
	}
	if acted {
		a.lastStepAt = a.now()
	}
	switch {
	case acted:
		return pollBootstrap
	case forming: // back off: a node may be offline for hours
		return min(max(pollBootstrap, a.now().Sub(a.lastStepAt)/bootstrapBackoffDivisor), pollWaiting)
	case len(outcome.Reasons) > 0 || replicaRejoining(seen) || clusterUnsettled(seen) || awaitingTLSSwitch(seen) || settings.DelaysSync(seen):
		return pollWaiting
	default:
		return pollIdle
	}
}

// replicaRejoining reports whether a recently started replica is still ineligible for promotion. Sentinels
// poll it every second until its link is up and then only every 10 s, so it should have its final
// priority by then.
func replicaRejoining(seen map[fleet.InstanceID]observe.Seen) bool {
	for _, s := range seen {
		if s.Facts.Memory.RaisePriority && s.Info != nil && s.Info.Uptime < trustedAfter && !s.Facts.Asleep() {
			return true
		}
	}
	return false
}

// clusterUnsettled reports whether a cluster instance is still starting up or is missing peers.
func clusterUnsettled(seen map[fleet.InstanceID]observe.Seen) bool {
	for _, s := range seen {
		if c := s.Cluster; c != nil && (!c.OK || len(c.Missing)+len(c.Unreached) > 0 || c.Follows != "" && !s.Info.LinkUp) {
			return true
		}
	}
	return false
}

// observeInstances observes every assigned instance and updates its persistent state.
func (a *agent) observeInstances(ctx context.Context) (map[fleet.InstanceID]observe.Seen, converge.Facts) {
	seen := map[fleet.InstanceID]observe.Seen{}
	facts := converge.Facts{Now: a.now(), Instances: map[fleet.InstanceID]converge.Instance{}}
	for _, g := range a.goal.Instances {
		a.notify.Alive() // each observation has its own deadlines
		password, err := a.secrets.Password(ctx, g)
		if err != nil && !g.Removed { // a removed instance is only stopped, and its secret may be deleted
			s := observe.Seen{Facts: converge.Instance{Problem: err.Error()}, Err: err, Answer: err.Error()}
			seen[g.ID], facts.Instances[g.ID] = s, s.Facts
			continue
		}
		began := a.now()
		s := a.observer.Observe(ctx, g, password)
		a.logs.CheckSyncLoop(ctx, g, &s)
		a.checkDirectory(g, &s)
		a.enforceClosure(ctx, g, password, &s)
		a.monitoring.Record(g, s.Info)
		a.trace.Observe(ctx, g, password, began, s)
		a.persistObservation(ctx, g, &s)
		a.progress.Track(ctx, g, password, &s)
		a.persistSite(ctx, g, &s)
		a.persistTLSStage(ctx, g, &s)
		a.users.Check(ctx, g, &s)
		a.certificates.Check(ctx, g, &s)
		a.logs.CheckCorruption(ctx, g, &s)
		a.settings.Check(ctx, g, password, &s)
		a.logs.ReportFailedWrite(ctx, g, s)
		if e, due := a.instances.Of(g.ID).flushes.Observe(a.now(), &g, a.cfg.Node, s.Info); due {
			a.pub.RecordEvent(e)
		}
		s.Measurements, s.Capacity = a.measure(ctx, g, s), a.capacity(g, s)
		seen[g.ID], facts.Instances[g.ID] = s, s.Facts
	}
	for _, g := range a.goal.Instances {
		a.owners.Store(g.ID, roles.OwnerOf(&g, seen[g.ID].Facts.Detached()))
	}
	return seen, facts
}

// owner returns the current owner of an instance's roles. A background task can outlast the goal that started it.
func (a *agent) owner(id fleet.InstanceID) roles.Owner {
	stored, _ := a.owners.Load(id)
	owner, _ := stored.(roles.Owner)
	return owner
}

// dropExpiredFailures drops the expired failures of instances with no pending step.
func (a *agent) dropExpiredFailures(steps []converge.Step) {
	for id, in := range a.instances {
		planned := slices.ContainsFunc(steps, func(s converge.Step) bool { return s.Instance == id })
		if !planned && !a.now().Before(in.failure.until) {
			in.failure = failure{}
		}
	}
}

// replanStart replans a start that other instances or a frozen node have made stale. It observes only
// that instance, so the result is fresh however many there are. If the start is no longer planned,
// it returns s, which package apply rejects.
func (a *agent) replanStart(ctx context.Context, s converge.Step) converge.Step {
	goal := *a.goal
	goal.Instances = slices.DeleteFunc(slices.Clone(goal.Instances), func(g fleet.InstanceGoal) bool { return g.ID != s.Instance })
	for _, g := range goal.Instances {
		password, err := a.secrets.Password(ctx, g)
		if err != nil {
			return s
		}
		now := a.observer.Observe(ctx, g, password)
		facts := converge.Facts{Now: a.now(), Instances: map[fleet.InstanceID]converge.Instance{g.ID: now.Facts}}
		for _, again := range converge.Plan(goal, facts).Steps {
			if again.Kind == s.Kind {
				return again
			}
		}
	}
	return s
}

// executeSteps executes steps in order. After a failure, the instance's steps are skipped for retryFailed
// while the others continue. The failure is reported until the step is retried or no longer
// planned.
func (a *agent) executeSteps(ctx context.Context, steps []converge.Step) (acted bool, err error) {
	a.dropExpiredFailures(steps)
	before := map[fleet.InstanceID]failure{}
	for _, s := range steps {
		before[s.Instance] = a.instances.Of(s.Instance).failure
	}
	for _, s := range steps {
		in := a.instances.Of(s.Instance)
		if a.now().Before(in.failure.until) {
			continue
		}
		in.failure = failure{}
		a.notify.Alive()
		if s.Stale(a.now()) && !a.applier.UnitsFence {
			s = a.replanStart(ctx, s)
		}
		err := a.executeStep(ctx, s)
		if errors.Is(err, apply.ErrStale) { // the disk may be slow: do not repeat the writes
			again := a.replanStart(ctx, s)
			again.Prepared = s.SameStart(again)
			err = a.executeStep(ctx, again)
		}
		switch {
		case err == nil:
			acted = true
		case errors.Is(err, systemd.ErrUnderWay), errors.Is(err, apply.ErrLater): // the next pass checks progress
		case ctx.Err() != nil, errors.Is(err, context.Canceled):
			return acted, nil
		default:
			a.log.WithError(err).WithField("instance", s.Instance).Warnf("%s failed", s.Kind)
			in.failure = before[s.Instance].withError(s.Kind, err, a.now())
		}
	}
	return acted, nil
}
