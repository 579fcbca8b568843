package backups

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/storage"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

// worker manages one group's backups in one store. It runs one task at a time, concurrently with
// log archiving.
type worker struct {
	*Schedule
	stop   func()
	wakeup chan struct{}
	group  atomic.Pointer[Group]
	status atomic.Pointer[fleet.Backups]
	// archiverStatus is the archiver's latest state.
	archiverStatus atomic.Pointer[backup.LogState]

	// The remaining fields are owned by run.
	facts
	tracker statusTracker
	store   storage.Store
	repo    *backup.Repo
	// shared is set if the last poll found foreign backups.
	shared bool
	// stopArchiver stops the archiver and waits for it. It is nil if none is running.
	stopArchiver func()
}

func newWorker(s *Schedule, g Group, stop func()) *worker {
	w := &worker{Schedule: s, stop: stop, wakeup: make(chan struct{}, 1), facts: facts{failed: map[task]failure{}}, tracker: newStatusTracker(g, time.Now())}
	w.group.Store(&g)
	first := w.tracker.written
	w.status.Store(&first)
	return w
}

func (w *worker) wake() { wakeup.Send(w.wakeup) }

func (w *worker) run(ctx context.Context) {
	var working sync.WaitGroup
	defer func() {
		working.Wait()
		w.manageArchiver(ctx, false)
		if w.store != nil {
			_ = w.store.Close()
		}
	}()
	ended, busy := make(chan outcome, 1), false
	for {
		g, now := *w.group.Load(), time.Now()
		if g.Spec.Backup != w.spec { // retry now: the change may fix the failure
			w.spec, w.listedAt, w.expired, w.probed = g.Spec.Backup, time.Time{}, time.Time{}, time.Time{}
			for t, f := range w.failed {
				w.failed[t] = failure{times: 1, why: f.why}
			}
		}
		w.manageArchiver(ctx, w.spec.Log && w.repo != nil)
		w.publish(now)
		t, wake := w.next(now)
		if t != taskNone && !busy {
			job := w.job(t, g)
			working.Go(func() { ended <- job.do(ctx) })
			busy = true
		}
		wait := logFailureDelay / 3
		if !busy && (w.stopArchiver == nil || wake.Sub(now) < wait) {
			wait = wake.Sub(now)
		}
		select {
		case <-ctx.Done():
			return
		case o := <-ended:
			busy = false
			w.recordOutcome(ctx, o, time.Now())
		case <-w.wakeup:
		case <-time.After(wait):
		}
	}
}

// recordOutcome records a task's outcome.
func (w *worker) recordOutcome(ctx context.Context, o outcome, now time.Time) {
	log := w.o.Log.WithField("group", o.group.Spec.Name)
	if o.store != nil {
		w.store, w.repo = o.store, o.repo
	}
	if ctx.Err() != nil {
		return
	}
	if o.err != nil {
		if _, before := w.failed[o.task]; !before {
			log.WithError(o.err).Warnf("%s failed and will be retried", o.task)
		}
		w.failed[o.task] = failure{times: w.failed[o.task].times + 1, at: now, why: o.err.Error()}
		w.listedAt = time.Time{}
		return
	}
	delete(w.failed, o.task)
	if o.message != "" {
		log.Info(o.message)
	}
	switch o.task {
	case taskList:
		w.own, w.listed, w.listedAt = ownOf(o.backups, o.group.Record.ID, now), len(o.backups), now
		warning := w.repo.SharedWarning(o.backups)
		if name := o.group.Spec.Name; warning != "" && !w.shared {
			w.addEvent(fleet.Event{At: now, Group: name, Why: warning,
				What: "the store has backups of another fleet or key for group " + name})
		}
		w.writable, w.shared = o.writable, warning != ""
		for t := range w.failed { // the CLI may have done the task
			if at, ever := w.due(t); !ever || at.After(now) || w.spec.Interval() == 0 {
				delete(w.failed, t)
			}
		}
	case taskExpire:
		w.listedAt, w.expired = time.Time{}, now
	case taskProbe:
		w.probed = now
	default:
		if o.task == taskBackup {
			w.probed = now
		}
		if o.task == taskBackup && w.lacksBase() && len(w.own) > 0 {
			w.based = now
		}
		w.listedAt, w.expired = time.Time{}, time.Time{}
	}
}

// manageArchiver starts or stops the archiver and reads its latest state.
func (w *worker) manageArchiver(ctx context.Context, wanted bool) {
	switch {
	case wanted && w.stopArchiver == nil:
		ctx, stop := context.WithCancel(ctx)
		var following sync.WaitGroup
		following.Go(func() { w.runArchiver(ctx) })
		w.stopArchiver, w.logBegun = func() { stop(); following.Wait() }, time.Now()
	case !wanted && w.stopArchiver != nil:
		w.stopArchiver()
		w.stopArchiver, w.logBegun, w.needsBase = nil, time.Time{}, time.Time{}
		w.archiverStatus.Store(nil)
	}
	if state := w.archiverStatus.Load(); state != nil && state.Problem == "" {
		w.logBegun, w.needsBase = time.Time{}, state.NeedsBase
	}
}

func (w *worker) runArchiver(ctx context.Context) {
	receive := func(state backup.LogState) { w.archiverStatus.Store(&state); w.wake() }
	servers := func(context.Context) (shards.Servers, error) { return w.group.Load().Servers() }
	for {
		err := w.repo.Follow(ctx, servers, backup.FollowOptions{Spool: w.o.Config.SpoolDir, State: receive})
		if ctx.Err() == nil { // Follow returns only on spool errors
			receive(backup.LogState{Problem: err.Error()})
		}
		if ctxtime.Sleep(ctx, logFailureDelay) != nil {
			return
		}
	}
}

func (w *worker) publish(now time.Time) {
	status, events := w.tracker.update(w.facts, w.archiverStatus.Load(), now)
	for _, e := range events {
		e.At, e.Group = now, w.group.Load().Spec.Name
		e.What += " for group " + e.Group
		w.addEvent(e)
	}
	if status != nil {
		w.status.Store(status)
		w.o.Wake()
	}
}
