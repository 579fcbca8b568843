package coordinator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/backups"
	"github.com/redfleet/redfleet/coordinator/groupview"
	"github.com/redfleet/redfleet/coordinator/mirror"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/coordinator/operation/replace/spare"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/systemd"
)

const (
	// batchDelay batches a large fleet's reports into fewer passes.
	batchDelay = 200 * time.Millisecond
	// retryDelay is the wait after a write that Consul refused or did not answer.
	retryDelay = 250 * time.Millisecond
	// maxReconcileInterval is the longest interval between passes, since health also changes as reports age.
	maxReconcileInterval = 15 * time.Second
)

// daemon is one coordinator process.
type daemon struct {
	name    string
	fleet   string
	keys    fleet.Keys
	client  *consul.Client
	key     secret.Key
	effects effect.Runner
	log     logrus.FieldLogger
	now     func() time.Time
	newUUID plan.Mint
	random  io.Reader
	// journaled is Options.Journaled.
	journaled bool
	// ids generates time-ordered IDs. Only the leader's loop uses it.
	ids      ulid.MonotonicReader
	notify   systemd.Notifier
	isLeader atomic.Bool
	// forgetGap is Options.ForgetGap.
	forgetGap time.Duration
	// ephemeral is Options.Ephemeral.
	ephemeral bool
	// network connects to the servers.
	network redis.Network
	// wake is Options.Wake.
	wake   wakeFunc
	epochs epochFloor
	// https is set if the coordinator itself needs the fleet CA.
	https       bool
	enginePaths engine.Paths
	// stores configures access to backup stores. background tracks the backup goroutines, which a new
	// term does not wait for.
	stores     specfile.BackupConfig
	background sync.WaitGroup
	// consulHealth is Options.ConsulHealth.
	consulHealth func() *fleet.ConsulHealth
}

// term is one period of leadership, from acquiring the lease to losing it.
type term struct {
	*store
	events eventLog
	health healthTracker
	timers timers
	jobs   *jobRunner
	waker  *waker
	// halted is why nothing may be written, if so.
	halted string
	// refused holds why each group is not formed, to report it only once.
	refused map[string]string
	// hasOpenOperations is set while an operation is open.
	hasOpenOperations bool
	// nextReturn is when the next wait of a master that is away from its preferred place ends, if any.
	nextReturn time.Time
	decoded    records.Cache
	// silent holds the instances whose Consul checks get no response.
	silent map[string]fleet.MissedCheck
	// oversized are the groups whose records are too large for Consul.
	oversized oversized
	// views maintains the per-group records.
	views   *groupview.Publisher
	backups *backups.Schedule
	ca      authority
	restore restoreState

	comparisons comparisons
	alerting    alerting
}

// newTerm returns a new term.
func (d *daemon) newTerm(held *consul.Held) *term {
	s := &store{daemon: d, lease: held, source: mirror.Source{Client: d.client, Keys: d.keys}}
	t := &term{store: s, events: eventLog{store: s}, health: newHealthTracker(), timers: timers{now: d.now},
		jobs: newJobRunner(), waker: newWaker(d.wake, d.log),
		views: groupview.New(groupview.Options{Client: d.client, Held: held, Keys: d.keys, Name: d.name, Key: d.key, Effects: d.effects, Log: d.log})}
	t.comparisons.latest = map[string]*comparison{}
	t.backups = backups.New(backups.Options{Fleet: d.fleet, Config: d.stores, EnginePaths: d.enginePaths, Log: d.log,
		Effects: d.effects, Wake: t.jobs.wake, Running: &d.background})
	return t
}

// lead plans and writes until ctx is done, which happens before the lease can expire.
func (d *daemon) lead(ctx context.Context, held *consul.Held) error {
	t, silent := d.newTerm(held), make(chan map[string]fleet.MissedCheck, 1)
	ctx, cancel := context.WithCancelCause(ctx)
	var watches sync.WaitGroup
	watches.Go(func() {
		_ = d.client.WatchSilent(ctx, d.fleet, func(now map[string]fleet.MissedCheck) { mirror.Replace(silent, now) })
	})
	watches.Go(func() { cancel(t.views.Run(ctx)) })
	t.source.WatchAll(ctx)
	defer func() {
		cancel(nil)
		watches.Wait()
		t.source.Stop()
		t.isLeader.Store(false) // the loop that feeds the watchdog has ended
		t.jobs.running.Wait()
		t.waker.running.Wait()
	}()
	err := t.loop(ctx, silent)
	if cause := context.Cause(ctx); errors.Is(cause, groupview.ErrShutOut) {
		return fmt.Errorf("%w: stepping down: %w", consul.ErrLeaseLost, cause) // the next term runs without per-group records
	}
	return err
}

func (t *term) loop(ctx context.Context, silent <-chan map[string]fleet.MissedCheck) error {
	var entries []consul.Entry // nil means not yet read, not an empty fleet
	timer := time.NewTimer(maxReconcileInterval)
	defer timer.Stop()
	feed := watchdogTicks()
	for {
		wait := maxReconcileInterval
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-feed:
			t.notify.Alive()
			continue
		case entries = <-t.source.Updates():
		case <-t.source.Mirror.Changed():
		case now := <-silent:
			same := maps.Equal(now, t.silent)
			t.silent = now
			if same {
				continue
			}
		case <-t.jobs.changed:
		case <-timer.C:
		}
		// Use the newest value of every input, whichever woke the loop.
		select {
		case t.silent = <-silent:
		default:
		}
		if entries = t.latest(ctx, entries); entries == nil {
			timer.Reset(wait)
			continue
		}
		mirrored := t.source.Mirror != nil
		settled, err := t.reconcile(ctx, entries)
		if mirrored && t.source.Mirror == nil {
			entries = nil // without the mirror, its cached reports look stale
		}
		t.notify.Alive()
		t.notify.Status(t.statusLine())
		switch {
		case errors.Is(err, consul.ErrLeaseLost), ctx.Err() != nil:
			return err
		case err != nil:
			t.log.WithError(err).Warn("a write to Consul failed and will be retried")
			t.writeInDoubt, wait = true, retryDelay
		case newestIndex(entries) < t.writtenIndex && t.source.Mirror == nil:
			wait = mirror.CatchUp
		case t.hasOpenOperations, t.restore.waiting, len(t.timers.faults) > 0, t.source.Mirror != nil && t.source.Mirror.Unsure():
			wait = operationPollInterval
		case settled:
			if err := ctxtime.Sleep(ctx, batchDelay); err != nil {
				return err
			}
		}
		if !t.nextReturn.IsZero() {
			wait = min(wait, max(t.nextReturn.Sub(t.now()), retryDelay))
		}
		if t.alerting.tracker != nil {
			wait = min(wait, max(t.alerting.tracker.Wait(t.now(), wait), retryDelay))
		}
		timer.Reset(t.timers.untilReplacement(wait))
	}
}

// reconcile reconciles the records once. settled is true if there was nothing to plan and every group is
// serving.
func (t *term) reconcile(ctx context.Context, entries []consul.Entry) (settled bool, err error) {
	doubted := t.writeInDoubt
	entries, ok, err := t.current(ctx, entries)
	if !ok {
		return false, err
	}
	state := t.decoded.StateOf(t.fleet, entries, t.now())
	t.beginPass(entries, state)
	state.Silent = t.silent
	if t.source.Mirror != nil {
		t.source.Mirror.Sign(state)
	}
	if t.epochs.observeControl(state.Control, newestIndex(entries)) {
		t.log.Warn("Consul's committed epoch has decreased or is missing: Consul was restored from an older snapshot, or emptied")
	}
	t.epochs.observeOperations(state, newestIndex(entries))
	t.readAuthority(entries, state)
	formable, refused := t.withoutUnformable(t.epochs.applyTo(state))
	options := plan.Options{Renew: t.unreportedNodes(state), Ephemeral: t.ephemeral}
	p := t.planWithinLimits(formable, func(state fleet.State) plan.Plan { return options.Next(state, t.newUUID) })
	for i, g := range p.Goals {
		p.Goals[i] = t.signGoal(state, g)
	}
	t.setHalted(p.Halt)
	if !doubted { // while writes fail, each new watch's first response would defeat the backoff
		t.chooseSource(ctx, entries, state)
	}
	t.views.Update(groupview.Records{State: state, Entries: entries})
	t.updateBackupSchedule(ctx, entries, state)
	t.hasOpenOperations = len(operation.Open(state)) > 0
	t.nextReturn = failover.NextReturn(state)
	t.timers.updateCountdowns(spare.Find(state))
	t.waker.update(ctx, state)
	if p.Halt == "" {
		if outdated, err := t.mergeOffers(ctx, entries, state); outdated || err != nil {
			return false, err
		}
		if wrote, err := t.writeAuthority(ctx); wrote || err != nil {
			return false, err
		}
	}
	if p.Halt == "" && p.Empty() { // an operation advances only after its last change is planned and written
		if wrote, err := t.advanceOperations(ctx, entries, state); wrote || err != nil {
			return false, err
		}
		if wrote, err := t.replaceDeadNodes(ctx, entries, state); wrote || err != nil {
			return false, err
		}
	}
	if err := t.write(ctx, state, p); err != nil {
		return false, err
	}
	if !p.Empty() && t.restore.renewed != t.epochs.restored {
		t.restore.renewed, t.restore.renewedAt = t.epochs.restored, t.now()
	}
	if err := t.createEmptyKeys(ctx, entries, state, p); err != nil {
		return false, err
	}
	if err := t.events.record(ctx, slices.Concat(t.healthEvents(ctx, entries, state), refused, t.backups.Events())); err != nil {
		t.log.WithError(err).Warn("events were not recorded")
	}
	if err := errors.Join(t.events.prune(ctx, byArrival(t.keys, entries)), t.removeObsoleteOffers(ctx, entries, state)); err != nil {
		return false, err
	}
	if err := t.pruneOperations(ctx, state); err != nil {
		return false, err
	}
	if !p.Empty() {
		return false, nil
	}
	if err := t.writeAlerts(ctx, state); err != nil {
		return false, err
	}
	return allServing(state), t.writeBackupStatus(ctx, entries, state)
}

// chooseSource chooses between the mirror and watching all records. It watches all while planning is
// halted, after a restore until every agent has reported, and while nodes have diverged, because
// the mirror would miss their offers.
func (t *term) chooseSource(ctx context.Context, entries []consul.Entry, state fleet.State) {
	_, restored := unreportedNode(state, t.epochs.restored)
	t.source.Follow(ctx, entries, state, !restored && len(divergedNodes(state)) == 0 && t.halted == "")
}

func allServing(state fleet.State) bool {
	for _, g := range state.Groups {
		if g.Phase != fleet.PhaseServing {
			return false
		}
	}
	return state.Spec == nil || len(state.Groups) >= len(state.Spec.Spec.Groups)
}

func (t *term) setHalted(reason string) {
	if reason != "" && reason != t.halted {
		t.log.Error("writes to Consul are suspended: " + reason)
	}
	t.halted = reason
}

// healthEvents returns the events for changes in health and alerts since the last pass.
func (t *term) healthEvents(ctx context.Context, entries []consul.Entry, state fleet.State) (events []fleet.Event) {
	if !t.awaitsReports(state) {
		history := sync.OnceValue(func() map[string]fleet.Event { return records.Events(t.keys, "", entries) })
		if len(t.health.groups) == 0 {
			t.health.recall(history(), t.now())
		}
		groups := assess.Fleet(state)
		events = t.health.update(state, groups, t.now())
		t.health.backdate(events, state, history)
		events = append(events, t.alertEvents(ctx, state, groups)...)
	}
	return append(events, t.health.masters.dueEvents(t.keys, entries, t.now())...)
}
