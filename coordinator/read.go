package coordinator

import (
	"context"
	"sync"

	"github.com/redfleet/redfleet/coordinator/mirror"
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// latest are the newest records that there are, and nil until the watch that now begins has read
// them.
func (t *term) latest(ctx context.Context, entries []consul.Entry) []consul.Entry {
	if t.mirror == nil {
		return latest(t.updates, entries)
	}
	if !t.doubt {
		entries, err := t.mirror.Look(ctx, t.now())
		if err == nil {
			return entries
		}
		t.log.WithError(err).Debug("all records are read anew")
	}
	t.watchAll(ctx)
	return nil
}

// follow chooses how the records are read from now on: only what changes, or all of them while
// nothing may be written, and after Consul was restored until every agent has reported since. The mirror
// would not see the offers of nodes that have diverged.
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

// watchAll has every record come with every change.
func (t *term) watchAll(ctx context.Context) {
	updates := make(chan []consul.Entry, 1)
	t.mirror, t.updates = nil, updates
	t.watch(ctx, func(ctx context.Context) {
		_ = t.client.WatchPrefix(ctx, t.keys.Prefix(), func(entries []consul.Entry) { replace(updates, entries) })
	})
}

// watch begins to watch for changes, in the place of what was watched before.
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

// replace puts the newest value into a channel of one place.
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

// latest is what a channel of one place holds, else what is known already.
func latest[T any](ch <-chan T, known T) T {
	select {
	case newest := <-ch:
		return newest
	default:
		return known
	}
}

// readAnew asks Consul itself: after a write that failed, since it may have
// happened, and where the watch should long have shown our own write: after a
// restore from a snapshot the indexes begin below it (hazard K4), and it would be
// waited for in vain. What a watch shows later counts from there on.
func (t *term) readAnew(ctx context.Context) ([]consul.Entry, error) {
	if t.mirror != nil {
		t.watchAll(ctx)
	}
	entries, err := t.client.List(ctx, t.keys.Prefix())
	if err != nil {
		return nil, err
	}
	if newest(entries) < t.written {
		t.log.Warn("Consul no longer holds this coordinator's last write: it was restored from an older snapshot")
		t.horizon.restored, t.horizon.untold = newest(entries), true
	}
	t.doubt, t.written, t.wroteAt = false, newest(entries), t.now()
	return entries, nil
}
