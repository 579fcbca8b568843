package mirror

import (
	"context"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

// Source delivers a fleet's records from a Mirror if the fleet allows it, and otherwise from a watch on all of them. It
// is not safe for concurrent use.
type Source struct {
	Client *consul.Client
	Keys   fleet.Keys
	// Mirror is set while the records are mirrored.
	Mirror *Mirror
	// updates holds the latest result of the watch on all records, while that runs.
	updates chan []consul.Entry
	stop    func()
}

// Updates delivers all records after each change. It blocks while they are mirrored; see Mirror.Changed.
func (s *Source) Updates() <-chan []consul.Entry { return s.updates }

// Latest returns the newest records, or known if the watch has delivered none since. After an error, the caller must
// call WatchAll or Stop.
func (s *Source) Latest(ctx context.Context, known []consul.Entry, now time.Time) ([]consul.Entry, error) {
	if s.Mirror != nil {
		return s.Mirror.Fetch(ctx, now)
	}
	select {
	case newest := <-s.updates:
		return newest, nil
	default:
		return known, nil
	}
}

// Follow chooses how later records are read. entries must be a consistent snapshot, and state its content.
func (s *Source) Follow(ctx context.Context, entries []consul.Entry, state fleet.State, mayMirror bool) {
	if !mayMirror || !Fits(s.Keys, entries, state) {
		if s.updates == nil {
			s.WatchAll(ctx)
		}
		return
	}
	if s.Mirror == nil {
		s.Stop()
		s.Mirror = New(s.Client, s.Keys, entries, state.Now)
		s.stop = Start(ctx, s.Mirror.Watches()...)
	}
	s.Mirror.Expect(state)
}

// WatchAll starts a new watch on all records, and discards the mirror.
func (s *Source) WatchAll(ctx context.Context) {
	s.Stop()
	updates := make(chan []consul.Entry, 1)
	s.updates, s.stop = updates, Start(ctx, func(ctx context.Context) {
		_ = s.Client.WatchPrefix(ctx, s.Keys.Prefix(), func(entries []consul.Entry) { Replace(updates, entries) })
	})
}

// Stop ends the watches, and discards the mirror.
func (s *Source) Stop() {
	if s.stop != nil {
		s.stop()
	}
	s.Mirror, s.updates, s.stop = nil, nil, nil
}

// Start runs watches in the background. stop cancels them and waits until they have ended.
func Start(ctx context.Context, watches ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, watch := range watches {
		running.Go(func() { watch(ctx) })
	}
	return func() { cancel(); running.Wait() }
}

// Replace sends newest on a channel of capacity 1, dropping any unread value. There must be only one sender.
func Replace[T any](ch chan T, newest T) {
	wakeup.Received(ch)
	ch <- newest
}
