package coordinator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/backups"
	"github.com/redfleet/redfleet/coordinator/clerk"
	"github.com/redfleet/redfleet/coordinator/drill"
	"github.com/redfleet/redfleet/coordinator/mirror"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/systemd"
)

const (
	// restGap batches a large fleet's reports into fewer passes.
	restGap = 200 * time.Millisecond
	// retryGap is the wait after a write that Consul refused or did not answer.
	retryGap = 250 * time.Millisecond
	// lookAgain is the longest interval between passes, since health also changes as reports age.
	lookAgain = 15 * time.Second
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
	mint    plan.Mint
	random  io.Reader
	// journaled is Options.Journaled.
	journaled bool
	// ids generates time-ordered IDs. Only the leader's loop uses it.
	ids    ulid.MonotonicReader
	notify systemd.Notifier
	leads  atomic.Bool
	// forgetGap is Options.ForgetGap.
	forgetGap time.Duration
	// network connects to the servers.
	network redis.Network
	horizon horizon
	// https is set if the coordinator itself needs the fleet CA.
	https bool
	// stores configures access to backup stores. beside tracks the backup goroutines, which a new
	// term does not wait for.
	stores specfile.BackupConfig
	beside sync.WaitGroup
}

// term is one period of leadership, from acquiring the lease to losing it.
type term struct {
	*daemon
	held *consul.Held
	// written is the highest Consul index of this term's writes. Older snapshots are not used for
	// planning.
	written uint64
	// wroteAt is when written last changed.
	wroteAt time.Time
	// control is the control record's index in the current pass.
	control uint64
	// spec is the spec's index.
	spec uint64
	// adoptions holds index checks for each group's adoption operations.
	adoptions map[string][]consul.Op
	// basis is the newest of the records from which the pass plans: the spec, the groups and the operations.
	basis consul.Entry
	// doubt is set after a failed write, which may still have been applied.
	doubt bool
	// due holds the events not yet written.
	due []consul.Op
	// seen holds the last assessments, so that each change yields one event.
	seen   map[string]fleet.Assessment
	halted string
	// refused holds why each group is not formed, to report it only once.
	refused map[string]string
	// tokens records when this term first saw each operation and token.
	tokens map[string]time.Time
	// requests is set while an operation is open.
	requests bool
	moves    moves
	history  history
	mover    mover
	jobs     jobs
	faults   map[string]fault
	read     records.Known
	// updates delivers all records on each change, unless mirror is set. unwatch stops the watches.
	updates chan []consul.Entry
	mirror  *mirror.Mirror
	unwatch func()
	// silent holds the instances whose Consul checks get no response.
	silent map[string]fleet.Silence
	// oversized are the groups whose records are too large for Consul.
	oversized oversized
	// clerk maintains the per-group records.
	clerk   *clerk.Clerk
	backups *backups.Schedule
	ca      authority
	restore restore
}

// begin returns a new term.
func (d *daemon) begin(held *consul.Held) *term {
	t := &term{daemon: d, held: held, seen: map[string]fleet.Assessment{}, refused: map[string]string{}, tokens: map[string]time.Time{},
		moves: moves{master: map[string]string{}, untold: map[string]fleet.Event{}}, mover: mover{ended: make(chan struct{}, 1), moves: map[string]operation.Moved{}, lock: drill.NewShared()},
		clerk: clerk.New(clerk.Options{Client: d.client, Held: held, Keys: d.keys, Name: d.name, Key: d.key, Effects: d.effects, Log: d.log})}
	t.backups = backups.New(backups.Options{Fleet: d.fleet, Config: d.stores, Log: d.log, Effects: d.effects, Wake: t.mover.wake, Running: &d.beside})
	return t
}

// lead plans and writes until ctx is done, which happens before the lease can expire.
func (d *daemon) lead(ctx context.Context, held *consul.Held) error {
	t, silent := d.begin(held), make(chan map[string]fleet.Silence, 1)
	ctx, cancel := context.WithCancelCause(ctx)
	var watches sync.WaitGroup
	watches.Go(func() {
		_ = d.client.WatchSilent(ctx, d.fleet, func(now map[string]fleet.Silence) { replace(silent, now) })
	})
	watches.Go(func() { cancel(t.clerk.Run(ctx)) })
	t.watchAll(ctx)
	defer func() {
		cancel(nil)
		watches.Wait()
		t.unwatch()
		t.leads.Store(false) // the loop that feeds the watchdog has ended
		t.mover.running.Wait()
	}()
	err := t.loop(ctx, silent)
	if cause := context.Cause(ctx); errors.Is(cause, clerk.ErrShutOut) {
		return fmt.Errorf("%w: stepping down: %w", consul.ErrLeaseLost, cause) // the next term runs without per-group records
	}
	return err
}

func (t *term) loop(ctx context.Context, silent <-chan map[string]fleet.Silence) error {
	var entries []consul.Entry // nil means not yet read, not an empty fleet
	look := time.NewTimer(lookAgain)
	defer look.Stop()
	feed := time.NewTicker(feedEvery)
	defer feed.Stop()
	for {
		wait := lookAgain
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-feed.C:
			t.notify.Alive()
			continue
		case entries = <-t.updates:
		case <-t.mirror.Changed():
		case now := <-silent:
			same := maps.Equal(now, t.silent)
			if t.silent = now; same {
				continue
			}
		case <-t.mover.ended:
		case <-look.C:
		}
		// Use the newest value of every input, whichever woke the loop.
		t.silent = latest(silent, t.silent)
		if entries = t.latest(ctx, entries); entries == nil {
			look.Reset(wait)
			continue
		}
		mirrored := t.mirror != nil
		settled, err := t.pass(ctx, entries)
		if mirrored && t.mirror == nil {
			entries = nil // without the mirror, its cached reports look stale
		}
		t.notify.Alive()
		t.notify.Status(t.statusLine())
		switch {
		case errors.Is(err, consul.ErrLeaseLost), ctx.Err() != nil:
			return err
		case err != nil:
			t.log.WithError(err).Warn("a write to Consul failed and will be retried")
			t.doubt, wait = true, retryGap
		case newest(entries) < t.written && t.mirror == nil:
			wait = mirror.CatchUp
		case t.requests, t.restore.waiting, len(t.faults) > 0, t.mirror != nil && t.mirror.Unsure():
			wait = requestLook
		case settled:
			if err := sleep(ctx, restGap); err != nil {
				return err
			}
		}
		look.Reset(wait)
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return nil
	}
}

// pass reconciles the records once. settled is true if there was nothing to plan and every group is
// serving.
func (t *term) pass(ctx context.Context, entries []consul.Entry) (settled bool, err error) {
	behind, doubted := newest(entries) < t.written, t.doubt
	switch {
	case behind && !t.doubt && t.now().Sub(t.wroteAt) < mirror.CatchUp:
		return false, nil // the watch has not caught up with our own write
	case behind || t.doubt:
		if entries, err = t.readAnew(ctx); err != nil {
			return false, err
		}
	}
	t.control, t.spec, t.basis = indexOf(entries, t.keys.Control()), indexOf(entries, t.keys.Spec()), consul.Entry{}
	t.noteBasis(entries)
	w := t.read.WorldOf(t.fleet, entries, t.now())
	t.noteAdoptions(entries, w)
	w.Silent = t.silent
	if t.mirror != nil {
		t.mirror.Sign(w)
	}
	if t.horizon.look(w.Control, newest(entries)) {
		t.log.Warn("Consul's committed epoch has decreased or is missing: Consul was restored from an older snapshot, or emptied")
	}
	t.horizon.lookAtRequests(w, newest(entries))
	t.readAuthority(entries, w)
	formable, refused := t.formable(t.horizon.above(w))
	unreported := t.unreported(w)
	p := t.planWithinLimits(formable, func(w fleet.World) plan.Plan { return plan.Renewing(w, t.mint, unreported) })
	for i, g := range p.Goals {
		p.Goals[i] = t.signed(w, g)
	}
	t.tellHalt(p.Halt)
	if !doubted { // while writes fail, each new watch's first response would defeat the backoff
		t.follow(ctx, entries, w)
	}
	t.clerk.Hand(clerk.Records{World: w, Entries: entries})
	t.handBackups(ctx, entries, w)
	t.requests = len(operation.Open(w)) > 0
	if p.Halt == "" {
		if outdated, err := t.mergeOffers(ctx, entries, w); outdated || err != nil {
			return false, err
		}
		if wrote, err := t.writeAuthority(ctx); wrote || err != nil {
			return false, err
		}
	}
	if p.Halt == "" && p.Empty() { // an operation advances only after its last change is planned and written
		if wrote, err := t.carryOut(ctx, entries, w); wrote || err != nil {
			return false, err
		}
	}
	if err := t.write(ctx, w, p); err != nil {
		return false, err
	}
	if !p.Empty() && t.restore.renewed != t.horizon.restored {
		t.restore.renewed, t.restore.renewedAt = t.horizon.restored, t.now()
	}
	if err := t.makeKeys(ctx, entries, w, p); err != nil {
		return false, err
	}
	if err := t.record(ctx, slices.Concat(t.verdicts(w), t.moves.due(t.keys, entries, t.now()), refused, t.backups.Events())); err != nil {
		t.log.WithError(err).Warn("events were not recorded")
	}
	if err := errors.Join(t.prune(ctx, byArrival(t.keys, entries)), t.removeOffered(ctx, entries, w)); err != nil {
		return false, err
	}
	if err := t.pruneRequests(ctx, w); err != nil {
		return false, err
	}
	if !p.Empty() {
		return false, nil
	}
	return allServing(w), t.noteBackups(ctx, entries, w)
}

func indexOf(entries []consul.Entry, key string) uint64 {
	for _, e := range entries {
		if e.Key == key {
			return e.Index
		}
	}
	return 0
}

// noteBasis advances t.basis to the newest such record in entries.
func (t *term) noteBasis(entries []consul.Entry) {
	for _, e := range entries {
		if e.Index > t.basis.Index && (e.Key == t.keys.Spec() || strings.HasPrefix(e.Key, t.keys.Groups()) || strings.HasPrefix(e.Key, t.keys.Requests())) {
			t.basis = e
		}
	}
}

func newest(entries []consul.Entry) uint64 { return consul.Newest(entries, "") }

func allServing(w fleet.World) bool {
	for _, g := range w.Groups {
		if g.Phase != fleet.PhaseServing {
			return false
		}
	}
	return w.Spec == nil || len(w.Groups) >= len(w.Spec.Spec.Groups)
}

func (t *term) tellHalt(reason string) {
	if reason != "" && reason != t.halted {
		t.log.Error("writes to Consul are suspended: " + reason)
	}
	t.halted = reason
}

// verdicts returns an event for each group that changed state or lost its master.
func (t *term) verdicts(w fleet.World) []fleet.Event {
	if t.awaitsReports(w) {
		return nil
	}
	var events []fleet.Event
	for _, a := range assess.Fleet(w) {
		before, known := t.seen[a.Name]
		t.seen[a.Name] = a
		rec, recorded := w.Groups[a.Name]
		t.moves.note(a, recorded && rec.Phase != fleet.PhaseServing, t.now())
		what := "state is " + string(a.State) + ", was " + string(before.State)
		if before.State == a.State && before.Master != nil && a.Master == nil {
			what = "no server is known to be the master" // same state, different cause
		}
		if known && (before.State != a.State || before.Master != nil && a.Master == nil) {
			events = append(events, fleet.Event{At: t.now(), Group: a.Name, What: what, Why: a.Reason})
		}
	}
	return events
}
