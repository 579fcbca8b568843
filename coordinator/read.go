package coordinator

import (
	"context"
	"sync"

	"github.com/redfleet/redfleet/coordinator/mirror"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// latest returns the newest records, or nil if it had to start a new watch.
func (t *term) latest(ctx context.Context, entries []consul.Entry) []consul.Entry {
	if t.mirror == nil {
		return latest(t.updates, entries)
	}
	if !t.doubt {
		entries, err := t.mirror.Look(ctx, t.now())
		if err == nil {
			return entries
		}
		t.log.WithError(err).Debug("rereading all records")
	}
	t.watchAll(ctx)
	return nil
}

// follow chooses between the mirror and watching all records. It watches all while planning is
// halted, after a restore until every agent has reported, and while nodes have diverged, because
// the mirror would miss their offers.
func (t *term) follow(ctx context.Context, entries []consul.Entry, w fleet.World) {
	_, restored := unheard(w, t.horizon.restored)
	if restored || len(divergedNodes(w)) > 0 || t.halted != "" || !mirror.Fits(t.keys, entries, w) {
		if t.mirror != nil {
			t.watchAll(ctx)
		}
		return
	}
	if t.mirror == nil {
		t.mirror, t.updates = mirror.New(t.client, t.keys, entries, t.now()), nil
		t.watch(ctx, t.mirror.Watches()...)
	}
	t.mirror.Expect(w)
}

// watchAll switches to receiving all records on every change.
func (t *term) watchAll(ctx context.Context) {
	updates := make(chan []consul.Entry, 1)
	t.mirror, t.updates = nil, updates
	t.watch(ctx, func(ctx context.Context) {
		_ = t.client.WatchPrefix(ctx, t.keys.Prefix(), func(entries []consul.Entry) { replace(updates, entries) })
	})
}

// watch replaces the running watches with requests.
func (t *term) watch(ctx context.Context, requests ...func(context.Context)) {
	if t.unwatch != nil {
		t.unwatch()
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, request := range requests {
		running.Go(func() { request(ctx) })
	}
	t.unwatch = func() { cancel(); running.Wait() }
}

// replace sends newest on a channel of capacity 1, dropping any unread value.
func replace[T any](ch chan T, newest T) {
	for {
		select {
		case ch <- newest:
			return
		default:
		}
		select {
		case <-ch:
		default:
		}
	}
}

// latest returns the value buffered in ch, or known if there is none.
func latest[T any](ch <-chan T, known T) T {
	select {
	case newest := <-ch:
		return newest
	default:
		return known
	}
}

// readAnew reads all records directly and resets t.written. It is needed after a failed write,
// which may have been applied, and when the watch is slow to show this term's last write, which
// never appears if a restore lowered the indexes (hazard K4).
func (t *term) readAnew(ctx context.Context) ([]consul.Entry, error) {
	if t.mirror != nil {
		t.watchAll(ctx)
	}
	entries, err := t.client.List(ctx, t.keys.Prefix())
	if err != nil {
		return nil, err
	}
	if newest(entries) < t.written {
		t.log.Warn("Consul no longer has this coordinator's last write: it was restored from an older snapshot")
		t.horizon.restored, t.horizon.untold = newest(entries), true
	}
	t.doubt, t.written, t.wroteAt = false, newest(entries), t.now()
	return entries, nil
}
