package agent

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/secret"
	"github.com/redfleet/redfleet/systemd"
)

// How often the agent looks at its instances.
const (
	// lookForming: a group forms, and each look can bring it further.
	lookForming = 15 * time.Millisecond
	// formingShare is how small a part of a wait so far the next look may add to it.
	formingShare = 20
	// lookWaiting: an instance is down and waits for something outside.
	lookWaiting = 200 * time.Millisecond
	// lookRest: all is as it should be.
	lookRest = time.Second
	// retryFailed is how long a step that failed is left alone.
	retryFailed = time.Second
)

// trustedAfter is how long a server that was started again after a crash must run
// until it may have another such start, and until it is looked at as seldom as others.
const trustedAfter = time.Minute

// failure is a step's last error on an instance, with when to try again.
type failure struct {
	text  string
	until time.Time
	// kind is the step, and since is when it began to fail at every attempt.
	kind  converge.Kind
	since time.Time
}

// failingAfter is how long a step must fail until the operations that need it halt.
const failingAfter = time.Minute

// again returns the failure of a step, which continues the one before if that was of the same kind.
func (f failure) again(kind converge.Kind, err error, now time.Time) failure {
	if f.kind != kind {
		f.kind, f.since = kind, now
	}
	f.text, f.until = string(kind)+" failed: "+err.Error(), now.Add(retryFailed)
	return f
}

// reported is empty until the step has failed for failingAfter.
func (f failure) reported() fleet.Failure {
	if f.until.Sub(f.since) <= failingAfter {
		return fleet.Failure{}
	}
	return fleet.Failure{Action: string(f.kind), Error: strings.TrimPrefix(f.text, string(f.kind)+" failed: ")}
}

// loop looks, decides, acts and reports until ctx ends.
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
		a.heard() // the pass sees whatever else asked for it by now
		a.notify.Alive()
		again, err := a.pass(ctx)
		if err != nil {
			return err
		}
		if !ready { // the node was looked at once, with Consul or without
			a.notify.Ready()
			ready = true
		}
		timer.Reset(again)
	}
}

// heard takes what has woken the loop already.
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

// pass is one round; it tells when to look again. An error ends the agent: it
// is only ever the cut of a test.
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
		seen, facts = a.look(ctx) // it took its time, and may have left a marker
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
	a.depose(ctx, seen) // it asks the whole group, and Consul's tag is not to wait for that
	if a.alert(seen) {
		return lookAlert, nil
	}
	return a.nextLook(acted, seen, outcome), nil
}

// checkMachine holds back what is new until the machine has passed its preflight.
func (a *agent) checkMachine(ctx context.Context, facts converge.Facts, out *converge.Outcome) {
	reason, told := a.gate.hold(ctx, *a.goal, facts, out)
	if told {
		a.log.Error(reason)
		a.pub.Tell(fleet.Event{What: a.cfg.Node + " installs nothing new", Why: reason})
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
	case forming: // soon, but not for ever: a node may stay away for hours
		return min(max(lookForming, a.now().Sub(a.acted)/formingShare), lookWaiting)
	case len(outcome.Reasons) > 0 || returning(seen) || unsettled(seen) || switching(seen):
		return lookWaiting
	default:
		return lookRest
	}
}

// returning: a replica that was started a moment ago may not be promoted yet. Sentinels look
// at it each second until its link is up, and then only every 10 s: what they see with the
// link is to be its final priority.
func returning(seen map[fleet.InstanceID]observe.Seen) bool {
	for _, s := range seen {
		if s.Facts.Memory.RaisePriority && s.Info != nil && s.Info.Uptime < trustedAfter && !s.Facts.Asleep() {
			return true
		}
	}
	return false
}

// unsettled: an instance of a cluster has just started, or lacks others.
func unsettled(seen map[fleet.InstanceID]observe.Seen) bool {
	for _, s := range seen {
		if c := s.Cluster; c != nil && (!c.OK || len(c.Missing)+len(c.Unreached) > 0 || c.Follows != "" && !s.Info.LinkUp) {
			return true
		}
	}
	return false
}

// look observes every assigned instance and keeps what must be remembered.
func (a *agent) look(ctx context.Context) (map[fleet.InstanceID]observe.Seen, converge.Facts) {
	seen := map[fleet.InstanceID]observe.Seen{}
	facts := converge.Facts{Now: a.now(), Instances: map[fleet.InstanceID]converge.Instance{}}
	for _, g := range a.goal.Instances {
		a.notify.Alive() // each look has deadlines of its own
		password, err := a.password(ctx, g)
		if err != nil && !g.Removed { // else it is only stopped, and Consul may hold no secret of its group any more
			s := observe.Seen{Facts: converge.Instance{Problem: err.Error()}, Answer: err.Error()}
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

// forgetFailed drops what has failed and is not to be done any more.
func (a *agent) forgetFailed(steps []converge.Step) {
	maps.DeleteFunc(a.failed, func(id fleet.InstanceID, f failure) bool {
		return !a.now().Before(f.until) && !slices.ContainsFunc(steps, func(s converge.Step) bool { return s.Instance == id })
	})
}

// afresh decides a start anew that other instances, or a machine that stood still,
// kept waiting: one look at this instance alone is fresh again however many there
// are. Where it is not to start any more the step comes back as it was, and package
// apply refuses it.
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

// drift compares a running server with what is rendered for it. A template that
// cannot be rendered any more is reported where it counts, at the next start.
func (a *agent) drift(ctx context.Context, g fleet.InstanceGoal, s observe.Seen, password secret.Password) []fleet.Drifted {
	if s.Info == nil || s.Info.Loading || s.Unmoved || !a.sameEngine(ctx, g, s.Info.Version) {
		return nil
	}
	e := a.expected[g.ID]
	if e.values == nil || e.partial && a.now().Sub(e.at) > e.wait && a.now().Sub(a.expectedAt) > expectAgain {
		a.expectedAt = a.now()
		values, err := a.applier.Expected(ctx, apply.Target{Goal: g, Rotated: a.rotated(g), Password: password})
		if values == nil {
			return nil
		}
		if err != nil {
			a.log.WithError(err).Warnf("what the spec's settings of %s should be is not known", g.ID)
		}
		e = expectation{values: values, at: a.now(), partial: err != nil, wait: max(expectAgain, 2*e.wait)}
		a.expected[g.ID] = e
	}
	return withoutSite(s, a.observer.Drift(ctx, g.ID, e.values))
}

// expectation is what a server's CONFIG GET should answer. It is partial where the engine
// could not be asked, as on a busy machine.
type expectation struct {
	values  map[string]string
	at      time.Time
	partial bool
	wait    time.Duration
}

// expectAgain is how long a partial one is kept at first, each further time twice as long,
// and how long passes between two that are asked for again: each holds up the loop.
const expectAgain = time.Minute

// remember keeps outside of the data folder what a later start must know:
// whether the instance held data, and of which lineage (no-empty-master).
func (a *agent) remember(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen) {
	if s.Facts.Origin != nil && s.Facts.Origin.Gone { // there is nothing to move: it is new here
		a.note(ctx, g, s, func(m *converge.Memory) { m.Moved = true })
	}
	if s.Sentinel != nil && s.Sentinel.Uptime >= converge.Settled {
		a.note(ctx, g, s, func(m *converge.Memory) { m.Tries = converge.Tries{} })
	}
	if s.Info == nil || s.Facts.Problem != "" {
		return
	}
	if g.Seed == nil && !s.Unmoved && s.Info.Role == fleet.RoleReplica && s.Info.SyncInProgress {
		// Its files are those of before until it has loaded the new ones (hazard D3).
		a.note(ctx, g, s, func(m *converge.Memory) { m.RaisePriority = true })
	}
	if !s.Info.Loading || s.Info.SyncInProgress { // while it loads its own AOF it says that it has none
		a.note(ctx, g, s, func(m *converge.Memory) { m.AOFWasOff = withoutAOF(m.AOFWasOff, s.Info) })
	}
	if s.Info.Loading {
		return
	}
	e, short := cameShort(g, a.cfg.Node, *s)
	a.note(ctx, g, s, func(m *converge.Memory) {
		m.HadData, m.ReplID, m.Begun, m.Beside = keys(*s) > 0, s.Info.ReplID, "", converge.Beside{}
		m.Lineages = m.Lineages.With(s.Info.ReplID2, s.FileLineage, s.Info.ReplID)
		m.Served = m.Served || g.Seed == nil
		m.Boot = s.Facts.Boot
		if s.Cluster != nil {
			m.Seat = m.Seat.Seen(g.Cluster, s.Facts.Cluster.View, s.Cluster)
		}
		m.Retried = m.Retried && s.Info.Uptime < trustedAfter
		if s.EmptyMark != "" {
			m.EmptyMark = s.EmptyMark
		}
		if s.Info.Uptime >= converge.Settled {
			m.Tries = converge.Tries{}
		}
	})
	if short && s.Facts.Memory.Beside == (converge.Beside{}) { // once
		a.pub.Tell(e)
	}
}

// withoutAOF: the server's AOF is off, or is as it was when it was off: turned on, it is
// written anew first, which can wait for other saves.
func withoutAOF(was bool, info *redis.Info) bool {
	return !info.AOF || was && info.AOFRewrite
}

// note changes what is remembered of an instance, where that is a change.
func (a *agent) note(ctx context.Context, g fleet.InstanceGoal, s *observe.Seen, note func(*converge.Memory)) {
	m := s.Facts.Memory
	if note(&m); m == s.Facts.Memory {
		return
	}
	err := a.effects.Do(ctx, LabelMemory, func(context.Context) (err error) {
		m, err = state.UpdateInstance(a.store, g.ID, note)
		return err
	})
	if err != nil {
		a.log.WithError(err).Warn("the agent could not keep what it saw")
		return
	}
	s.Facts.Memory = m
}

// keys counts an instance's keys without redfleet's own probe.
func keys(s observe.Seen) int64 {
	n := s.Info.Keys
	if s.ProbeSeen != "" {
		n--
	}
	return n
}

// act carries the steps out, one after the other. A step that fails is left
// alone for a moment; the others go on. What has failed is told until it is tried again, or
// is not to be done any more.
func (a *agent) act(ctx context.Context, steps []converge.Step) (acted bool, err error) {
	a.forgetFailed(steps)
	before := maps.Clone(a.failed)
	for _, s := range steps {
		if f, ok := a.failed[s.Instance]; ok && a.now().Before(f.until) {
			continue
		}
		delete(a.failed, s.Instance)
		a.notify.Alive()
		if s.Stale(a.now()) && !a.applier.UnitsFence {
			s = a.afresh(ctx, s)
		}
		err := a.do(ctx, s)
		if errors.Is(err, apply.ErrStale) { // a disk that is slow takes what is written once
			again := a.afresh(ctx, s)
			again.Prepared = s.SameStart(again)
			err = a.do(ctx, again)
		}
		switch {
		case err == nil:
			acted = true
		case errors.Is(err, systemd.ErrUnderWay), errors.Is(err, apply.ErrLater): // the next look tells how far it is
		case ctx.Err() != nil, errors.Is(err, context.Canceled):
			return acted, nil
		default:
			a.log.WithError(err).WithField("instance", s.Instance).Warnf("%s failed", s.Kind)
			a.failed[s.Instance] = before[s.Instance].again(s.Kind, err, a.now())
		}
	}
	return acted, nil
}
