package notify

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

const (
	// lockDelay is Consul's minimum. Overlapping senders only cause duplicates.
	lockDelay = time.Millisecond
	// finalWriteTimeout is the timeout of the final progress write.
	finalWriteTimeout = 2 * time.Second
	// One in logEvery failed attempts is logged.
	logEvery = 10
)

// receiver delivers events from this coordinator to one target.
type receiver struct {
	Options
	name   string
	target target
	queue  *queue
	// send is set by run. A request in flight outlives a change of permissions or sender, because the receiver may
	// already have the event and would get it again.
	send func(message) error
	// shared is set if other coordinators may have the same receiver.
	shared bool
	// lock and note are the keys of the sender's lock and progress.
	lock, note string
	// denied signals a permission error from Consul.
	denied  chan struct{}
	client  *consul.Client
	onError func(what string, err error)
	effects effect.Runner
}

func newReceiver(o Options, name, dir string, t target, wants func(fleet.Event) bool) *receiver {
	o.Log, dir = o.Log.WithField("receiver", name), fleet.KeysOf(o.Config.Fleet).Receivers()+dir
	return &receiver{Options: o, name: name, target: t, lock: dir + "/sender", note: dir + "/progress", denied: make(chan struct{}, 1),
		queue: &queue{fleet: o.Config.Fleet, wants: wants, limits: o.limits, filled: make(chan struct{}, 1), moved: make(chan struct{}, 1)}}
}

// loadProgress loads the stored progress. It returns false if ctx is done first.
func (r *receiver) loadProgress(ctx context.Context, began time.Time) bool {
	return r.withRetry(ctx, "reading "+r.note, func() error {
		e, found, err := r.client.Get(ctx, r.note)
		switch {
		case found:
			r.queue.resume(progressOf(e), e.Index)
		case err == nil, errors.Is(err, consul.ErrDenied):
			r.queue.begin(began)
		default:
			return err
		}
		return nil
	})
}

// progressOf decodes e. An invalid record counts as no progress.
func progressOf(e consul.Entry) (p progress) {
	if json.Unmarshal(e.Value, &p) != nil || p.Dropped < 0 {
		return progress{}
	}
	return p
}

// withRetry retries ask until it succeeds. It returns false if ctx is done first.
func (r *receiver) withRetry(ctx context.Context, what string, ask func() error) bool {
	for failed := false; ; failed = true {
		err := ask()
		if ctx.Err() != nil {
			return false
		}
		if err != nil || failed {
			r.onError(what, err)
		}
		if err == nil {
			return true
		}
		if ctxtime.Sleep(ctx, r.limits.firstWait) != nil {
			return false
		}
	}
}

// run delivers events, coordinating through Consul whenever the token permits.
func (r *receiver) run(ctx context.Context) {
	r.send = func(m message) error { return r.target.send(ctx, m) }
	if err := r.target.ready(); err != nil {
		r.Log.WithError(err).Error("cannot send to this receiver; its events are queued")
	}
	for may := r.hasPermission(ctx); ctx.Err() == nil; may = !may {
		mode, end := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() {
			switch {
			case !may:
				r.Log.Warnf("the token may not write %s, so each coordinator sends independently and loses its queue on restart; "+
					"`redfleet init --consul …` prints the current policies", r.note)
				r.deliver(mode)
			case r.shared:
				r.runShared(mode)
			default:
				r.deliverAndRecord(mode, r.client.Txn)
			}
		})
		for r.awaitRecheck(ctx, may) && r.hasPermission(ctx) == may {
			continue
		}
		end()
		running.Wait()
	}
}

// awaitRecheck waits until permissions should be rechecked. It returns false if ctx is done first.
func (r *receiver) awaitRecheck(ctx context.Context, may bool) bool {
	if !may {
		return ctxtime.Sleep(ctx, r.limits.deniedRetryDelay) == nil
	}
	select {
	case <-ctx.Done():
		return false
	case <-r.denied:
		return true
	}
}

func (r *receiver) hasPermission(ctx context.Context) (may bool) {
	r.withRetry(ctx, "checking write permission for "+r.note, func() error {
		missing, err := r.client.Missing(ctx, []consul.Permission{{Resource: "key", Name: r.note, Access: "write"}})
		if may = err == nil && len(missing) == 0; errors.Is(err, consul.ErrUnavailable) {
			return err
		}
		return nil
	})
	return may
}

// runShared sends while holding the lock, and otherwise tracks the holder's progress.
func (r *receiver) runShared(ctx context.Context) {
	var following sync.WaitGroup
	defer following.Wait()
	follow := func(e consul.Entry, found bool) {
		if found {
			r.queue.applyProgress(progressOf(e))
		}
	}
	following.Go(func() { _ = r.client.WatchKey(ctx, r.note, follow) }) // the first sender creates the key (hazard K4)
	lease := r.client.Lease(r.lock, r.Config.Name, r.Config.LeaseTTL.Std(), lockDelay)
	_ = r.effects.Do(ctx, labelLock, func(ctx context.Context) error {
		lost := func() { r.reportOutage(ctx) }
		return lease.Run(ctx, func(ctx context.Context, held *consul.Held) error {
			defer following.Go(lost)
			r.client.RestartWatches() // Consul may have lost all its state along with the session (hazard K4)
			if r.withRetry(ctx, "reading "+r.note, func() error {
				e, found, err := r.client.Get(ctx, r.note)
				follow(e, found)
				return err
			}) {
				r.Log.Info("this coordinator is now the sender for the receiver")
				r.deliverAndRecord(ctx, held.Txn)
			}
			return nil
		})
	})
}

// deliverAndRecord delivers events and records progress asynchronously.
func (r *receiver) deliverAndRecord(ctx context.Context, write func(context.Context, ...consul.Op) ([]consul.Entry, error)) {
	// Let a write in flight finish. If cancelled, it could still arrive after the final one.
	writing, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	var noted *progress
	note := func() error {
		p := r.queue.progress()
		if noted != nil && *noted == p {
			return nil
		}
		record, _ := json.Marshal(p) // cannot fail
		return r.effects.Do(writing, labelProgress, func(ctx context.Context) (err error) {
			if _, err = write(ctx, consul.Set(r.note, record)); err == nil {
				noted = &p
			}
			return err
		})
	}
	var noting sync.WaitGroup
	noting.Go(func() {
		for r.withRetry(ctx, "writing "+r.note, note) && ctxtime.Sleep(ctx, r.limits.progressInterval) == nil {
			select {
			case <-ctx.Done():
			case <-r.queue.moved:
			}
		}
	})
	r.deliver(ctx)
	defer time.AfterFunc(finalWriteTimeout, cancel).Stop()
	noting.Wait()
	if err := note(); err != nil {
		r.Log.WithError(err).Info("cannot save the delivery progress, so the next sender may repeat some events")
	}
}

// deliver sends events in order until ctx is done.
func (r *receiver) deliver(ctx context.Context) {
	r.queue.setSending(true)
	defer r.queue.setSending(false)
	a := newAttempts(r.limits)
	for ctx.Err() == nil {
		m, waits := r.queue.next(time.Now())
		if !waits {
			select {
			case <-ctx.Done():
			case <-r.queue.filled:
			}
			continue
		}
		err := r.send(m)
		if err == nil {
			r.queue.done(m, true)
			if a.failed > 0 {
				r.Log.Info("the receiver is accepting events again")
			}
			a = newAttempts(r.limits)
			continue
		}
		if ctx.Err() != nil {
			return
		}
		r.queue.failed()
		log := r.Log.WithError(err).WithField("event", m.ID)
		wait, again := a.recordFailure(err, time.Now())
		if !again {
			log.Warn("dropped an event that the receiver rejected")
			r.queue.done(m, false)
		} else if a.failed%logEvery == 1 {
			log.Warn("event delivery failed and will be retried; later events are queued")
		}
		_ = ctxtime.Sleep(ctx, wait) // the loop checks ctx
	}
}
