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
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/effect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/secret"
	"github.com/redfleet/redfleet/internal/specfile"
	"github.com/redfleet/redfleet/systemd"
)

const (
	// restGap keeps a large fleet's reports from making one pass each.
	restGap = 200 * time.Millisecond
	// retryGap is the wait after a write that Consul refused or did not answer.
	retryGap = 250 * time.Millisecond
	// lookAgain bounds how long a verdict that depends on age can go unseen.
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
	// ids names events in the order of their times; it is the loop's own.
	ids    ulid.MonotonicReader
	notify systemd.Notifier
	leads  atomic.Bool
	// forgetGap is Options.ForgetGap.
	forgetGap time.Duration
	// network is the way to the servers, for moves.
	network redis.Network
	horizon horizon
	// https: it needs the fleet's CA itself.
	https bool
	// stores is how backups get to theirs. beside are the goroutines for that: a new term does not wait for those of the last.
	stores specfile.BackupConfig
	beside sync.WaitGroup
}

// term is one time of leading: from getting the lease to losing it.
type term struct {
	*daemon
	held *consul.Held
	// written is the highest Consul index of this term's own writes: records
	// older than that are not planned upon.
	written uint64
	// wroteAt is when written moved last.
	wroteAt time.Time
	// control is the index of the control record that the pass goes by.
	control uint64
	// spec is that of the spec.
	spec uint64
	// adoptions check, by group, that the operations which adopt it are those that the pass goes by.
	adoptions map[string][]consul.Op
	// basis is the newest of the records from which the pass plans: the spec, the groups and the operations.
	basis consul.Entry
	// doubt: a write failed, and may have happened all the same.
	doubt bool
	// due are events that Consul has not taken yet.
	due []consul.Op
	// seen are the last verdicts, so that an event tells each change once.
	seen   map[string]fleet.Assessment
	halted string
	// refused says, by group, why it is not formed, so that it is told once.
	refused map[string]string
	// tokens are since when this term knows each token of a sentinel's forgetting, and each
	// operation.
	tokens map[string]time.Time
	// requests: one is not done yet.
	requests bool
	moves    moves
	history  history
	mover    mover
	jobs     jobs
	faults   map[string]fault
	read     records.Known
	// updates are all records, with each change, unless there is a mirror. unwatch ends
	// what is watched.
	updates chan []consul.Entry
	mirror  *mirror.Mirror
	unwatch func()
	// silent are the instances behind which nobody answers Consul's checks.
	silent map[string]fleet.Silence
	// oversized are the groups whose records are too large for Consul.
	oversized oversized
	// clerk keeps the groups' folders.
	clerk   *clerk.Clerk
	backups *backups.Schedule
	ca      authority
	restore restore
}

// begin is a term that has seen nothing yet.
func (d *daemon) begin(held *consul.Held) *term {
	t := &term{daemon: d, held: held, seen: map[string]fleet.Assessment{}, refused: map[string]string{}, tokens: map[string]time.Time{},
		moves: moves{master: map[string]string{}, untold: map[string]fleet.Event{}}, mover: mover{ended: make(chan struct{}, 1), moves: map[string]operation.Moved{}, lock: drill.NewShared()},
		clerk: clerk.New(clerk.Options{Client: d.client, Held: held, Keys: d.keys, Name: d.name, Key: d.key, Effects: d.effects, Log: d.log})}
	t.backups = backups.New(backups.Options{Fleet: d.fleet, Config: d.stores, Log: d.log, Effects: d.effects, Wake: t.mover.wake, Running: &d.beside})
	return t
}

// lead plans and writes until ctx ends, which it does before the lease can.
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
		return fmt.Errorf("%w: it is given up: %w", consul.ErrLeaseLost, cause) // the next term leads without folders
	}
	return err
}

func (t *term) loop(ctx context.Context, silent <-chan map[string]fleet.Silence) error {
	var entries []consul.Entry // nil while nothing was read, which is not an empty fleet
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
		// Never by older words than those that are there, whichever came first.
		t.silent = latest(silent, t.silent)
		if entries = t.latest(ctx, entries); entries == nil {
			look.Reset(wait)
			continue
		}
		mirrored := t.mirror != nil
		settled, err := t.pass(ctx, entries)
		if mirrored && t.mirror == nil {
			entries = nil // their reports look old without it
		}
		t.notify.Alive()
		t.notify.Status(t.statusLine())
		switch {
		case errors.Is(err, consul.ErrLeaseLost), ctx.Err() != nil:
			return err
		case err != nil:
			t.log.WithError(err).Warn("a write to Consul failed; it is tried again")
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

// pass looks at the records once and writes what is due. It tells whether every
// group has come to rest.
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
		t.log.Warn("Consul's committed epoch is lower than this coordinator saw it, or gone: Consul was restored from an older snapshot, or emptied")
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
	if !doubted { // while writes fail, the first answers of new watches would cut each wait short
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
	if p.Halt == "" && p.Empty() { // what a request changed is planned and written before it goes on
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
		t.log.Error("nothing is written: " + reason)
	}
	t.halted = reason
}

// verdicts gives an event for each change of a group's state, and for the loss of its
// master where that changes none.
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
			what = "no server is known to be the master" // as bad, and for another reason
		}
		if known && (before.State != a.State || before.Master != nil && a.Master == nil) {
			events = append(events, fleet.Event{At: t.now(), Group: a.Name, What: what, Why: a.Reason})
		}
	}
	return events
}
