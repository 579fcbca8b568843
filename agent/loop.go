package agent

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/systemd"
)

// Poll intervals.
const (
	// lookForming applies during bootstrap, when every pass can make progress.
	lookForming = 15 * time.Millisecond
	// formingShare backs off bootstrap polling to 1/formingShare of the time waited so far.
	formingShare = 20
	// lookWaiting applies while an instance waits for an external event.
	lookWaiting = 200 * time.Millisecond
	// lookRest applies in the steady state.
	lookRest = time.Second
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

// again returns f updated with a new error. A different kind of step resets since.
func (f failure) again(kind converge.Kind, err error, now time.Time) failure {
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
		case <-a.offers.wake:
		case <-a.units.Exits():
		}
		a.heard() // one pass covers all pending wake-ups
		a.notify.Alive()
		again, err := a.pass(ctx)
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

// heard drains pending wake-ups.
func (a *agent) heard() {
	for {
		select {
		case <-a.offers.wake:
		case _, open := <-a.units.Exits():
			if !open {
				return
			}
		default:
			return
		}
	}
}

// pass observes, plans, acts and reports once, and returns the delay until the next pass. An error
// stops the agent, and is reserved for interruptions by tests.
func (a *agent) pass(ctx context.Context) (time.Duration, error) {
	a.consider(ctx)
	if len(a.applier.Engines) < len(fleet.Engines()) {
		a.renewEngines(ctx, false)
	}
	a.lookBeside(ctx)
	a.fetchEngines(ctx)
	if a.goal == nil {
		a.publish(nil, nil)
		return lookRest, nil
	}
	a.purge(ctx)
	seen, facts := a.look(ctx)
	if a.watchMasters(ctx, seen) {
		seen, facts = a.look(ctx) // time has passed, and a marker may have been written
	}
	a.hasten(ctx, seen)
	outcome := converge.Plan(*a.goal, facts)
	a.checkMachine(ctx, facts, &outcome)
	a.tellRoles(ctx, seen)
	a.tellTroubles(seen)
	a.addLastWords(ctx, facts, outcome)
	a.tellHeld(seen, outcome)
	acted, err := a.act(ctx, outcome.Steps)
	if err != nil {
		return 0, err
	}
	a.heedClaims(ctx, seen)
	a.tellMarks()
	a.publish(seen, outcome.Reasons)
	a.depose(ctx, seen) // queries the whole group, which must not delay the Consul tag
	if a.alert(seen) {
		return lookAlert, nil
	}
	return a.nextLook(acted, seen, outcome), nil
}

// checkMachine blocks new instances until the node passes preflight.
func (a *agent) checkMachine(ctx context.Context, facts converge.Facts, out *converge.Outcome) {
	reason, told := a.gate.hold(ctx, *a.goal, facts, out)
	if told {
		a.log.Error(reason)
		a.pub.Tell(fleet.Event{What: a.cfg.Node + " is blocked from installing new instances", Why: reason})
	}
}

func (a *agent) nextLook(acted bool, seen map[fleet.InstanceID]observe.Seen, outcome converge.Outcome) time.Duration {
	forming := false
	for _, g := range a.goal.Instances {
		forming = forming || g.Seed != nil
	}
	if acted {
		a.acted = a.now()
	}
	switch {
	case acted:
		return lookForming
	case forming: // back off: a node may be offline for hours
		return min(max(lookForming, a.now().Sub(a.acted)/formingShare), lookWaiting)
	case len(outcome.Reasons) > 0 || returning(seen) || unsettled(seen) || switching(seen):
		return lookWaiting
	default:
		return lookRest
	}
}

// returning reports whether a recently started replica is still ineligible for promotion. Sentinels
// poll it every second until its link is up and then only every 10 s, so it should have its final
// priority by then.
func returning(seen map[fleet.InstanceID]observe.Seen) bool {
	for _, s := range seen {
		if s.Facts.Memory.RaisePriority && s.Info != nil && s.Info.Uptime < trustedAfter && !s.Facts.Asleep() {
			return true
		}
	}
	return false
}

// unsettled reports whether a cluster instance is still starting up or is missing peers.
func unsettled(seen map[fleet.InstanceID]observe.Seen) bool {
	for _, s := range seen {
		if c := s.Cluster; c != nil && (!c.OK || len(c.Missing)+len(c.Unreached) > 0 || c.Follows != "" && !s.Info.LinkUp) {
			return true
		}
	}
	return false
}

// look observes every assigned instance and updates its persistent state.
func (a *agent) look(ctx context.Context) (map[fleet.InstanceID]observe.Seen, converge.Facts) {
	seen := map[fleet.InstanceID]observe.Seen{}
	facts := converge.Facts{Now: a.now(), Instances: map[fleet.InstanceID]converge.Instance{}}
	for _, g := range a.goal.Instances {
		a.notify.Alive() // each observation has its own deadlines
		password, err := a.password(ctx, g)
		if err != nil && !g.Removed { // a removed instance is only stopped, and its secret may be deleted
			s := observe.Seen{Facts: converge.Instance{Problem: err.Error()}, Err: err, Answer: err.Error()}
			seen[g.ID], facts.Instances[g.ID] = s, s.Facts
			continue
		}
		began := a.now()
		s := a.observer.Look(ctx, g, password)
		a.witness(ctx, g, password, began, s)
		a.remember(ctx, g, &s)
		a.rememberSite(ctx, g, &s)
		a.rememberTLS(ctx, g, &s)
		a.seePasswords(ctx, g, &s)
		a.seeCertificate(ctx, g, &s)
		a.seeSyncLoop(ctx, g, &s)
		a.seeDrift(g, &s, a.drift(ctx, g, s, password))
		s.Vitals = a.measure(ctx, g, s)
		seen[g.ID], facts.Instances[g.ID] = s, s.Facts
	}
	return seen, facts
}

// forgetFailed drops the expired failures of instances with no pending step.
func (a *agent) forgetFailed(steps []converge.Step) {
	for id, in := range a.instances {
		if !a.now().Before(in.failure.until) && !slices.ContainsFunc(steps, func(s converge.Step) bool { return s.Instance == id }) {
			in.failure = failure{}
		}
	}
}

// afresh replans a start that other instances or a frozen node have made stale. It observes only
// that instance, so the result is fresh however many there are. If the start is no longer planned,
// it returns s, which package apply rejects.
func (a *agent) afresh(ctx context.Context, s converge.Step) converge.Step {
	goal := *a.goal
	goal.Instances = slices.DeleteFunc(slices.Clone(goal.Instances), func(g fleet.InstanceGoal) bool { return g.ID != s.Instance })
	for _, g := range goal.Instances {
		password, err := a.password(ctx, g)
		if err != nil {
			return s
		}
		now := a.observer.Look(ctx, g, password)
		facts := converge.Facts{Now: a.now(), Instances: map[fleet.InstanceID]converge.Instance{g.ID: now.Facts}}
		for _, again := range converge.Plan(goal, facts).Steps {
			if again.Kind == s.Kind {
				return again
			}
		}
	}
	return s
}

// act executes steps in order. After a failure, the instance's steps are skipped for retryFailed
// while the others continue. The failure is reported until the step is retried or no longer
// planned.
func (a *agent) act(ctx context.Context, steps []converge.Step) (acted bool, err error) {
	a.forgetFailed(steps)
	before := map[fleet.InstanceID]failure{}
	for _, s := range steps {
		before[s.Instance] = a.instances.of(s.Instance).failure
	}
	for _, s := range steps {
		in := a.instances.of(s.Instance)
		if a.now().Before(in.failure.until) {
			continue
		}
		in.failure = failure{}
		a.notify.Alive()
		if s.Stale(a.now()) && !a.applier.UnitsFence {
			s = a.afresh(ctx, s)
		}
		err := a.do(ctx, s)
		if errors.Is(err, apply.ErrStale) { // the disk may be slow: do not repeat the writes
			again := a.afresh(ctx, s)
			again.Prepared = s.SameStart(again)
			err = a.do(ctx, again)
		}
		switch {
		case err == nil:
			acted = true
		case errors.Is(err, systemd.ErrUnderWay), errors.Is(err, apply.ErrLater): // the next pass checks progress
		case ctx.Err() != nil, errors.Is(err, context.Canceled):
			return acted, nil
		default:
			a.log.WithError(err).WithField("instance", s.Instance).Warnf("%s failed", s.Kind)
			in.failure = before[s.Instance].again(s.Kind, err, a.now())
		}
	}
	return acted, nil
}
